// Measures the time from the start of a server process to the first acknowledged write, for `kafkasim serve`
// and for franz-go's kfake in turn, and the time of a reset. Both have three brokers and a declared topic.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

const rounds = 41

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// serveKfake prints its addresses as `kafkasim serve` does, and ends with its standard input.
func serveKfake() {
	cluster := must(kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, "orders")))
	fmt.Printf("bootstrap.servers=%s\ncontrol.url=\n", strings.Join(cluster.ListenAddrs(), ","))
	must(io.Copy(io.Discard, os.Stdin))
}

// write writes one record with a new client with default configs: idempotent, and acks=all.
func write(servers string) {
	client := must(kgo.NewClient(kgo.SeedBrokers(strings.Split(servers, ",")...)))
	defer client.Close()
	must(client.ProduceSync(context.Background(), &kgo.Record{Topic: "orders", Value: []byte("order")}).First())
}

// measure starts a server, and returns the times until its first write and of a reset, if it has one.
func measure(binary string, arguments ...string) (start, reset time.Duration) {
	server := exec.Command(binary, arguments...)
	input, output := must(server.StdinPipe()), bufio.NewReader(must(server.StdoutPipe()))
	value := func() string { return strings.TrimSpace(strings.SplitN(must(output.ReadString('\n')), "=", 2)[1]) }
	began := time.Now()
	must(0, server.Start())
	servers, control := value(), value()
	write(servers)
	start = time.Since(began)
	if control != "" {
		began = time.Now()
		response := must(http.Post(control+"/reset", "application/json", nil))
		reset = time.Since(began)
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			log.Fatal("reset failed: ", response.Status)
		}
		write(servers)
	}
	must(0, input.Close())
	must(io.Copy(io.Discard, output))
	must(0, server.Wait())
	return start, reset
}

func median(times []time.Duration) float64 {
	slices.Sort(times)
	return times[len(times)/2].Seconds() * 1000
}

func main() {
	if os.Args[1] == "kfake" {
		serveKfake()
		return
	}
	var fake, starts, resets []time.Duration
	for range rounds {
		start, _ := measure(os.Args[0], "kfake")
		fake = append(fake, start)
		start, reset := measure(os.Args[1], "serve", "--port=0", "--control=0", "--watch-stdin",
			"--set=topic=[{ name = 'orders', replication_factor = 3 }]")
		starts, resets = append(starts, start), append(resets, reset)
	}
	startRatio, resetRatio := median(starts)/median(fake), median(resets)/median(starts)
	fmt.Printf("medians of %d rounds\n", rounds)
	fmt.Printf("kfake, start to first write  %6.1f ms\n", median(fake))
	fmt.Printf("serve, start to first write  %6.1f ms  %.2f of kfake (at most 1.5)\n", median(starts), startRatio)
	fmt.Printf("serve, reset                 %6.1f ms  %.2f of a start (at most 0.25)\n", median(resets), resetRatio)
	if startRatio > 1.5 || resetRatio > 0.25 {
		os.Exit(1)
	}
}
