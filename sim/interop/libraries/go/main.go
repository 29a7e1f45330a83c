// Command libraries is an application on one of three Go clients. README.md describes its arguments and output.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

const topic, group = "t", "g"

type settings struct {
	Bootstrap    []string       `json:"bootstrap"`
	ClientID     string         `json:"client_id"`
	Config       map[string]any `json:"config"`
	Records      int            `json:"records"`
	IntervalMs   int            `json:"interval_ms"`
	ProcessingMs int            `json:"processing_ms"`
	SlowValue    string         `json:"slow_value"`
	SlowMs       int            `json:"slow_ms"`
}

var roles = map[string]func(context.Context, *settings){
	"sarama produce":    saramaProduce,
	"sarama consume":    saramaConsume,
	"kafka-go produce":  kafkaGoProduce,
	"kafka-go consume":  kafkaGoConsume,
	"franz-go produce":  franzGoProduce,
	"franz-go consume":  franzGoConsume,
	"franz-go transact": franzGoTransact,
	"franz-go read":     franzGoRead,
}

func main() {
	if len(os.Args) != 4 || roles[os.Args[1]+" "+os.Args[2]] == nil {
		log.Fatal("usage: libraries LIBRARY ROLE SETTINGS")
	}
	var given settings
	check(json.Unmarshal([]byte(os.Args[3]), &given))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	roles[os.Args[1]+" "+os.Args[2]](ctx, &given)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// sendAll passes each value to send at the configured interval, without waiting for results.
func (s *settings) sendAll(send func(value []byte)) {
	fmt.Println("ready")
	for n := range s.Records {
		fmt.Println("sent", n)
		send([]byte(strconv.Itoa(n)))
		time.Sleep(time.Duration(s.IntervalMs) * time.Millisecond)
	}
}

func logResult(value []byte, err error) {
	if err != nil {
		fmt.Printf("failed %s %q\n", value, err)
	} else {
		fmt.Printf("acked %s\n", value)
	}
}

func (s *settings) process(offset int64, value []byte) {
	ms := s.ProcessingMs
	if s.SlowMs > 0 && string(value) == s.SlowValue {
		ms, s.SlowMs = s.SlowMs, 0
	}
	time.Sleep(time.Duration(ms) * time.Millisecond)
	fmt.Printf("processed %d %q\n", offset, value)
}

func (s *settings) isReadCommitted() bool {
	return s.Config["isolation.level"] == "read_committed"
}
