// The library that `kafkasim test` preloads into the processes under test.
//
// Every clock of the process is ahead of real time by a lead, which kafkasim increases while all threads wait. A thread
// that waits with a timeout publishes its timer, and waits for the same real time. When a skip makes the timer due
// earlier, kafkasim sends SIGURG, and the wait ends as if it had timed out.
//
// Other services, such as a database, run in real time. A process publishes that it awaits a response of one, and kafkasim
// skips no time until that has begun to arrive.

#undef _FORTIFY_SOURCE
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <linux/futex.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <threads.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
#define MAX_TIMERS 4096
#define MAX_REQUESTS 256
#define MAX_FILES 65536
// The real time for which a response of a service is awaited, and the acceptance of a connection.
#define RESPONSE_TIME (30 * SECOND)
#define CONNECT_TIME SECOND
// A timeout beyond this many seconds is left alone. A monotonic clock is below it, and the wall clock above.
#define FOREVER 1000000000LL

// The file that kafkasim shares with all processes. `clock.rs` has the same layout. Times are in nanoseconds.
struct shared {
    // kafkasim cannot write eight bytes atomically, so it writes the unused entry and then increments `version`.
    _Atomic int64_t leads[2];
    _Atomic uint8_t version;
    _Atomic uint32_t timers_used;
    struct timer {
        // The shared clock's time since 1970, or 0.
        _Atomic int64_t due;
        // The process id and, in the lower half, the thread id; 0 if the timer is free.
        _Atomic uint64_t owner;
    } timers[MAX_TIMERS];
    // For each request to a service, the real time since 1970 until which it is awaited. An entry in the past is free.
    _Atomic int64_t requests[MAX_REQUESTS];
};

static struct shared *shared;

// The wait of this thread.
static _Thread_local __attribute__((tls_model("initial-exec"))) struct {
    // The timeout that the C library has been given. It reads it again after a signal, so the handler can end a wait.
    struct timespec timeout;
    int64_t due;
    struct timer *timer;
    bool accepts_signal;
} current;

// Calls the definition that this library hides.
#define NEXT(name) ({ \
    static void *_Atomic next; \
    if (!next) next = find_next(#name); \
    (__typeof__(&name))next; \
})

static void *find_next(const char *name) {
#ifdef __GLIBC__
    // Without a version, older releases return the condition variables of LinuxThreads.
    void *versioned = strcmp(name, "pthread_cond_timedwait") ? NULL : dlvsym(RTLD_NEXT, name, "GLIBC_2.3.2");
    if (versioned) return versioned;
#endif
    return dlsym(RTLD_NEXT, name);
}

// ---- clocks ----

static int64_t lead(void) {
    while (shared) {
        uint8_t version = shared->version;
        int64_t value = shared->leads[version % 2];
        if (version == shared->version) return value;
    }
    return 0;
}

static int64_t to_nanos(const struct timespec *time) { return time->tv_sec * SECOND + time->tv_nsec; }

static struct timespec from_nanos(int64_t nanos) {
    return nanos > 0 ? (struct timespec){nanos / SECOND, nanos % SECOND} : (struct timespec){0, 0};
}

static bool measures_cpu_time(clockid_t clock) {
    return clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = NEXT(clock_gettime)(clock, time);
    if (result == 0 && !measures_cpu_time(clock)) *time = from_nanos(to_nanos(time) + lead());
    return result;
}

static int64_t now(clockid_t clock) {
    struct timespec time = {0, 0};
    clock_gettime(clock, &time);
    return to_nanos(&time);
}

// The C libraries differ in the type of the second parameter, so the symbol is defined under another name.
int shared_gettimeofday(struct timeval *time, void *zone) __asm__("gettimeofday");
int shared_gettimeofday(struct timeval *time, void *zone) {
    int64_t micros = now(CLOCK_REALTIME) / 1000;
    if (time) *time = (struct timeval){micros / 1000000, micros % 1000000};
    if (zone) memset(zone, 0, sizeof(struct timezone));
    return 0;
}

time_t time(time_t *result) {
    time_t seconds = now(CLOCK_REALTIME) / SECOND;
    if (result) *result = seconds;
    return seconds;
}

int timespec_get(struct timespec *time, int base) {
    return base == TIME_UTC && clock_gettime(CLOCK_REALTIME, time) == 0 ? base : 0;
}

// ---- timers ----

// Ends the wait of this thread if it is due. A signal of kafkasim is also passed on to the other threads that are due.
static void on_signal(int number, siginfo_t *info, void *context) {
    (void)context;
    int saved = errno;
    int64_t time = now(CLOCK_REALTIME);
    if (current.timer && current.due <= time) current.timeout = (struct timespec){0, 0};
    uint64_t process = getpid();
    for (uint32_t index = 0; info->si_code == SI_USER && index < shared->timers_used; index++) {
        struct timer *timer = &shared->timers[index];
        int64_t due = timer->due;
        uint64_t owner = timer->owner;
        if (timer != current.timer && owner >> 32 == process && due > 0 && due <= time) {
            NEXT(syscall)(SYS_tgkill, process, owner & UINT32_MAX, number);
        }
    }
    errno = saved;
}

// Lets this thread be woken. That waits for its first timer, because runtimes reset and block signals when they start.
static void accept_signal(void) {
    struct sigaction old, action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_RESTART | SA_ONSTACK};
    if (sigaction(SIGURG, NULL, &old) == 0 && old.sa_handler == SIG_DFL) sigaction(SIGURG, &action, NULL);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGURG);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    current.accepts_signal = true;
}

// Publishes that this thread is going to wait for this time.
static void start_timer(int64_t length) {
    current.due = now(CLOCK_REALTIME) + length;
    if (!shared || length <= 0 || current.timer) return;
    if (!current.accepts_signal) accept_signal();
    uint64_t owner = (uint64_t)getpid() << 32 | NEXT(syscall)(SYS_gettid);
    for (uint32_t index = 0; index < MAX_TIMERS; index++) {
        uint64_t unowned = 0;
        if (shared->timers[index].owner || !atomic_compare_exchange_strong(&shared->timers[index].owner, &unowned, owner)) continue;
        uint32_t used = shared->timers_used;
        while (used <= index && !atomic_compare_exchange_weak(&shared->timers_used, &used, index + 1)) {}
        current.timer = &shared->timers[index];
        current.timer->due = current.due;
        return;
    }
}

// Frees the timer. Returns whether the wait was interrupted when it was due, and so has timed out.
static bool stop_timer(bool is_interrupted) {
    struct timer *timer = current.timer;
    current.timer = NULL;
    if (timer) {
        timer->due = 0;
        timer->owner = 0;
    }
    return is_interrupted && timer && current.due <= now(CLOCK_REALTIME);
}

static bool is_valid(const struct timespec *time) {
    return time && time->tv_sec >= 0 && time->tv_nsec >= 0 && time->tv_nsec < SECOND;
}

// Starts the timer of a relative timeout, and returns the timeout to pass on.
static const struct timespec *wait_for(const struct timespec *length) {
    if (!is_valid(length) || length->tv_sec >= FOREVER) return length;
    current.timeout = *length;
    start_timer(to_nanos(length));
    return &current.timeout;
}

// Starts the timer of an absolute timeout, and returns it in real time.
static const struct timespec *wait_until(clockid_t clock, const struct timespec *deadline) {
    if (!is_valid(deadline) || measures_cpu_time(clock) || deadline->tv_sec >= 4 * FOREVER) return deadline;
    current.timeout = from_nanos(to_nanos(deadline) - lead());
    start_timer(to_nanos(deadline) - now(clock));
    return &current.timeout;
}

// A condition variable does not tell its clock, but the size of the deadline does.
static clockid_t clock_of(const struct timespec *deadline) {
    return deadline->tv_sec >= FOREVER ? CLOCK_REALTIME : CLOCK_MONOTONIC;
}

// Ends a call that returns 0 at its timeout.
static int end_poll(int result) { return stop_timer(result < 0 && errno == EINTR) ? 0 : result; }

// Ends a call that fails with ETIMEDOUT at its timeout.
static long end_wait(long result) {
    if (stop_timer(result < 0 && errno == EINTR)) errno = ETIMEDOUT;
    return result;
}

// Ends a call that signals do not interrupt.
static int end_lock(int result) {
    stop_timer(false);
    return result;
}

// Returns a copy of a signal mask under which the thread can be woken.
static const sigset_t *wakeable(const sigset_t *mask, sigset_t *copy) {
    if (!mask) return NULL;
    *copy = *mask;
    sigdelset(copy, SIGURG);
    return copy;
}

// ---- waits for files ----

int epoll_pwait(int epoll, struct epoll_event *events, int count, int millis, const sigset_t *mask) {
    sigset_t copy;
    if (millis > 0) start_timer(millis * 1000000LL);
    return end_poll(NEXT(epoll_pwait)(epoll, events, count, millis, wakeable(mask, &copy)));
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int millis) {
    return epoll_pwait(epoll, events, count, millis, NULL);
}

int ppoll(struct pollfd *files, nfds_t count, const struct timespec *length, const sigset_t *mask) {
    sigset_t copy;
    return end_poll(NEXT(ppoll)(files, count, wait_for(length), wakeable(mask, &copy)));
}

int poll(struct pollfd *files, nfds_t count, int millis) {
    if (millis > 0) start_timer(millis * 1000000LL);
    return end_poll(NEXT(poll)(files, count, millis));
}

int __poll_chk(struct pollfd *files, nfds_t count, int millis, size_t size) {
    if (size / sizeof *files < count) abort();
    return poll(files, count, millis);
}

int pselect(int count, fd_set *read, fd_set *write, fd_set *except, const struct timespec *length, const sigset_t *mask) {
    sigset_t copy;
    int result = NEXT(pselect)(count, read, write, except, wait_for(length), wakeable(mask, &copy));
    if (!stop_timer(result < 0 && errno == EINTR)) return result;
    fd_set *sets[] = {read, write, except};
    for (int index = 0; index < 3; index++) {
        if (sets[index]) memset(sets[index], 0, (count + 7) / 8);
    }
    return 0;
}

int select(int count, fd_set *read, fd_set *write, fd_set *except, struct timeval *length) {
    if (!length || length->tv_sec < 0 || length->tv_sec >= FOREVER || length->tv_usec < 0) {
        return NEXT(select)(count, read, write, except, length);
    }
    struct timespec timeout = from_nanos(length->tv_sec * SECOND + length->tv_usec * 1000LL);
    int result = pselect(count, read, write, except, &timeout, NULL);
    timeout = from_nanos(current.due - now(CLOCK_REALTIME));
    *length = (struct timeval){timeout.tv_sec, timeout.tv_nsec / 1000};
    return result;
}

// ---- sleeps ----

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *rest) {
    bool is_absolute = flags & TIMER_ABSTIME;
    const struct timespec *timeout = is_absolute ? wait_until(clock, time) : wait_for(time);
    bool has_timer = current.timer;
    int error = NEXT(clock_nanosleep)(clock, flags, timeout, rest);
    if (stop_timer(error == EINTR)) return 0;
    if (error == EINTR && has_timer && rest && !is_absolute) *rest = from_nanos(current.due - now(CLOCK_REALTIME));
    return error;
}

int nanosleep(const struct timespec *length, struct timespec *rest) {
    int error = clock_nanosleep(CLOCK_MONOTONIC, 0, length, rest);
    if (error) errno = error;
    return error ? -1 : 0;
}

int thrd_sleep(const struct timespec *length, struct timespec *rest) { return nanosleep(length, rest); }

int usleep(useconds_t micros) {
    struct timespec length = from_nanos(micros * 1000LL);
    return nanosleep(&length, NULL);
}

unsigned sleep(unsigned seconds) {
    struct timespec length = {seconds, 0}, rest = length;
    return nanosleep(&length, &rest) ? rest.tv_sec : 0;
}

// ---- waits for other threads ----

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    return end_lock(NEXT(pthread_cond_timedwait)(condition, mutex, wait_until(clock_of(deadline), deadline)));
}

int cnd_timedwait(cnd_t *condition, mtx_t *mutex, const struct timespec *deadline) {
    return end_lock(NEXT(cnd_timedwait)(condition, mutex, wait_until(CLOCK_REALTIME, deadline)));
}

int pthread_mutex_timedlock(pthread_mutex_t *mutex, const struct timespec *deadline) {
    return end_lock(NEXT(pthread_mutex_timedlock)(mutex, wait_until(CLOCK_REALTIME, deadline)));
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    return end_wait(NEXT(sem_timedwait)(semaphore, wait_until(CLOCK_REALTIME, deadline)));
}

int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock, const struct timespec *deadline) {
    return end_lock(NEXT(pthread_cond_clockwait)(condition, mutex, clock, wait_until(clock, deadline)));
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *deadline) {
    return end_wait(NEXT(sem_clockwait)(semaphore, clock, wait_until(clock, deadline)));
}

// The standard libraries of Rust and C++ wait for a futex without the C library's wrappers.
long syscall(long number, ...) {
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
    va_end(list);
    int operation = number == SYS_futex && arguments[3] ? (int)arguments[1] & FUTEX_CMD_MASK : -1;
    const struct timespec *timeout = (const struct timespec *)arguments[3];
    if (operation == FUTEX_WAIT) {
        timeout = wait_for(timeout);
    } else if (operation == FUTEX_WAIT_BITSET) {
        timeout = wait_until(arguments[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC, timeout);
    }
    long result = NEXT(syscall)(number, arguments[0], arguments[1], arguments[2], timeout, arguments[4], arguments[5]);
    return operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET ? end_wait(result) : result;
}

// ---- other services ----

// The connections of this process, by file descriptor.
static struct connection {
    _Atomic bool is_service;
    _Atomic bool has_written;
    _Atomic bool has_responded;
    // The index of its entry in `requests`, and the value of that; 0 if nothing is awaited.
    _Atomic uint32_t request;
    _Atomic int64_t awaited_until;
} connections[MAX_FILES];

// The ports of the cluster and of the control port, each between commas.
static char cluster_ports[8192];

static struct connection *service(int file) {
    return shared && file >= 0 && file < MAX_FILES && connections[file].is_service ? &connections[file] : NULL;
}

static int64_t real_time(void) {
    struct timespec time = {0, 0};
    NEXT(clock_gettime)(CLOCK_REALTIME, &time);
    return to_nanos(&time);
}

static void end_request(struct connection *connection) {
    int64_t until = atomic_exchange(&connection->awaited_until, 0);
    if (until) atomic_compare_exchange_strong(&shared->requests[connection->request], &until, 0);
}

static void begin_request(struct connection *connection, int64_t length) {
    end_request(connection);
    int64_t time = real_time();
    for (uint32_t index = 0; index < MAX_REQUESTS; index++) {
        int64_t old = shared->requests[index];
        if (old > time || !atomic_compare_exchange_strong(&shared->requests[index], &old, time + length)) continue;
        connection->request = index;
        connection->awaited_until = time + length;
        return;
    }
}

// A service that never responds, such as a collector of logs, is awaited only after the first write.
static void before_write(int file) {
    struct connection *connection = service(file);
    if (!connection || (connection->has_written && !connection->has_responded)) return;
    connection->has_written = true;
    begin_request(connection, RESPONSE_TIME);
}

static ssize_t after_read(int file, ssize_t result) {
    struct connection *connection = service(file);
    if (connection && (result >= 0 || (errno != EAGAIN && errno != EINTR))) {
        connection->has_responded = true;
        end_request(connection);
    }
    return result;
}

static bool is_service(int file, const struct sockaddr *address) {
    int type = 0;
    socklen_t size = sizeof type;
    if (getsockopt(file, SOL_SOCKET, SO_TYPE, &type, &size) != 0 || type != SOCK_STREAM) return false;
    if (address->sa_family != AF_INET && address->sa_family != AF_INET6) return address->sa_family == AF_UNIX;
    // Both families have the port in the same place.
    char port[8];
    snprintf(port, sizeof port, ",%d,", ntohs(((const struct sockaddr_in *)address)->sin_port));
    return !strstr(cluster_ports, port);
}

static void forget(int file) {
    struct connection *connection = service(file);
    if (!connection) return;
    end_request(connection);
    connection->is_service = false;
}

// With _GNU_SOURCE the addresses are unions, so these symbols are defined under other names.
int shared_connect(int file, const struct sockaddr *address, socklen_t size) __asm__("connect");
int shared_connect(int file, const struct sockaddr *address, socklen_t size) {
    forget(file);
    if (shared && address && file >= 0 && file < MAX_FILES && is_service(file, address)) {
        struct connection *connection = &connections[file];
        connection->has_written = connection->has_responded = false;
        connection->is_service = true;
        begin_request(connection, CONNECT_TIME);
    }
    int result = NEXT(connect)(file, address, size);
    if (result != 0 && errno != EINPROGRESS) forget(file);
    return result;
}

ssize_t shared_sendto(int file, const void *bytes, size_t count, int flags, const struct sockaddr *to, socklen_t size) __asm__("sendto");
ssize_t shared_sendto(int file, const void *bytes, size_t count, int flags, const struct sockaddr *to, socklen_t size) {
    before_write(file);
    return NEXT(sendto)(file, bytes, count, flags, to, size);
}

ssize_t shared_recvfrom(int file, void *bytes, size_t count, int flags, struct sockaddr *from, socklen_t *size) __asm__("recvfrom");
ssize_t shared_recvfrom(int file, void *bytes, size_t count, int flags, struct sockaddr *from, socklen_t *size) {
    return after_read(file, NEXT(recvfrom)(file, bytes, count, flags, from, size));
}

ssize_t send(int file, const void *bytes, size_t count, int flags) { return shared_sendto(file, bytes, count, flags, NULL, 0); }

ssize_t recv(int file, void *bytes, size_t count, int flags) { return shared_recvfrom(file, bytes, count, flags, NULL, NULL); }

ssize_t sendmsg(int file, const struct msghdr *message, int flags) {
    before_write(file);
    return NEXT(sendmsg)(file, message, flags);
}

ssize_t write(int file, const void *bytes, size_t count) {
    before_write(file);
    return NEXT(write)(file, bytes, count);
}

ssize_t writev(int file, const struct iovec *parts, int count) {
    before_write(file);
    return NEXT(writev)(file, parts, count);
}

ssize_t recvmsg(int file, struct msghdr *message, int flags) { return after_read(file, NEXT(recvmsg)(file, message, flags)); }

ssize_t read(int file, void *bytes, size_t count) { return after_read(file, NEXT(read)(file, bytes, count)); }

ssize_t readv(int file, const struct iovec *parts, int count) { return after_read(file, NEXT(readv)(file, parts, count)); }

int close(int file) {
    forget(file);
    return NEXT(close)(file);
}

// ---- start ----

// Returns 1 if the program has the ELF note of Go, whose runtime reads the clock and waits without the C library, else 2.
static int check_for_go(struct dl_phdr_info *program, size_t size, void *data) {
    (void)size, (void)data;
    for (int index = 0; index < program->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &program->dlpi_phdr[index];
        const void *notes = (const void *)(program->dlpi_addr + segment->p_vaddr);
        // The type of its build id, and its name.
        if (segment->p_type == PT_NOTE && memmem(notes, segment->p_memsz, "\4\0\0\0Go\0\0", 8)) return 1;
    }
    return 2;
}

// Maps the shared file. kafkasim keeps to real time beside a process that has not.
__attribute__((constructor)) static void map_shared_file(void) {
    const char *path = getenv("KAFKASIM_CLOCK");
    int file = path && dl_iterate_phdr(check_for_go, NULL) != 1 ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (file < 0) return;
    const char *ports = getenv("KAFKASIM_PORTS");
    snprintf(cluster_ports, sizeof cluster_ports, ",%s,", ports ? ports : "");
    void *memory = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    if (memory != MAP_FAILED) shared = memory;
}
