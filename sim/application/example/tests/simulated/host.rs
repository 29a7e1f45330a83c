//! What an application gets from its host: time, restarts, the store and connections.

use std::time::Duration;

use kafkasim_application::{Application, ExitStatus, Test};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

/// Returns a test of one seed, in which this function must finish.
pub fn job<F>(function: impl Fn(Application) -> F + Send + Sync + 'static) -> Test
where
    F: Future<Output: ExitStatus> + Send + 'static,
{
    Test::new("tests/simulated/job.toml").application("job", function).seeds(1..=1)
}

/// Adds a fault on the job at 5 s.
pub fn with_fault(test: Test, action: &str) -> Test {
    test.set("fault", &format!("[{{ at = '5s', for = '1s', {action} = 'client(job-0)' }}]"))
}

async fn sleep_on_time() {
    for ms in [1, 10, 60, 5_000] {
        let start = Instant::now();
        let time = Duration::from_millis(ms);
        sleep(time).await;
        let allowed = (time / 4).min(Duration::from_millis(25)) + Duration::from_millis(3);
        assert!((time..=time + allowed).contains(&start.elapsed()), "{time:?} took {:?}", start.elapsed());
    }
}

#[test]
fn timers_follow_simulated_time() {
    job(|_| sleep_on_time()).run();
}

#[test]
#[should_panic(expected = "the timer of the task has fired")]
fn a_spawned_task_has_timers_and_its_panic_fails_the_test() {
    job(|app| async move {
        tokio::spawn(async {
            sleep(Duration::from_secs(1)).await;
            panic!("the timer of the task has fired");
        });
        app.shutdown_requested().await;
    })
    .run();
}

#[test]
fn the_store_survives_a_crash() {
    let test = job(|app| async move {
        let previous = app.store().put("starts", [app.restarts() as u8]).await;
        if app.restarts() == 0 {
            assert_eq!(previous, None, "each run has a new store");
            std::future::pending::<()>().await;
        }
        assert_eq!((app.restarts(), previous), (1, Some(vec![0])));
    });
    with_fault(test, "crash").run();
}

#[test]
fn a_pause_delays_timers() {
    let test = job(|_| async {
        let mut longest = Duration::ZERO;
        for _ in 0..80 {
            let start = Instant::now();
            sleep(Duration::from_millis(100)).await;
            longest = longest.max(start.elapsed());
        }
        assert!(longest >= Duration::from_secs(1), "the longest sleep took {longest:?}");
    });
    with_fault(test, "pause").run();
}

#[test]
fn a_shutdown_waits_only_for_an_application_that_handles_it() {
    for is_handled in [true, false] {
        let test = job(move |app| async move {
            match app.restarts() {
                0 if is_handled => app.shutdown_requested().await,
                0 => std::future::pending().await,
                _ => return assert_eq!(app.store().get("closed").await.is_some(), is_handled),
            }
            app.store().put("closed", "").await;
        });
        with_fault(test, "shutdown").run();
    }
}

#[test]
fn an_error_ends_the_process_and_its_restart_policy_applies() {
    job(|app| async move { if app.restarts() < 3 { Err("not yet") } else { Ok(()) } })
        .set("expect.max_exits", "1000")
        .set("restart_policy", "[{ target = 'client(job-0)', backoff = '1s' }]")
        .run();
}

#[test]
fn a_connection_carries_a_request_that_is_written_in_parts() {
    job(|app| async move {
        let mut connection = app.connect("broker-0", 9092).await.unwrap();
        // ApiVersions v0 with correlation id 7 and the client id "c".
        for byte in [0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 7, 0, 1, b'c'] {
            connection.write_u8(byte).await.unwrap();
        }
        let mut response = vec![0; connection.read_u32().await.unwrap() as usize];
        connection.read_exact(&mut response).await.unwrap();
        assert_eq!(response[..6], [0, 0, 0, 7, 0, 0]);
        connection.shutdown().await.unwrap();
        assert_eq!(connection.read(&mut response).await.unwrap(), 0);
        assert!(app.connect("job-0", 9092).await.is_err());
    })
    .run();
}

#[test]
#[cfg(tokio_unstable)]
fn the_seed_decides_among_the_ready_branches_of_select() {
    job(|_| async {
        for _ in 0..50 {
            let ms = tokio::select! { () = async {} => 10, () = async {} => 50 };
            sleep(Duration::from_millis(ms)).await;
        }
    })
    .run();
}
