package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func franzGoClient(s *settings, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(s.Bootstrap...), kgo.ClientID(s.ClientID), kgo.DefaultProduceTopic(topic))
	if s.isReadCommitted() {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	return client
}

func franzGoProduce(ctx context.Context, s *settings) {
	client := franzGoClient(s)
	s.sendAll(func(value []byte) {
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { logResult(value, err) })
	})
	check(client.Flush(ctx))
}

func franzGoConsume(ctx context.Context, s *settings) {
	client := franzGoClient(s, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	defer client.Close()
	fmt.Println("ready")
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) { s.process(record.Offset, record.Value) })
	}
}

// franzGoTransact writes three transactions of one record each, and aborts the second.
func franzGoTransact(ctx context.Context, s *settings) {
	client := franzGoClient(s, kgo.TransactionalID(s.ClientID))
	fmt.Println("ready")
	for _, value := range []string{"0", "aborted", "1"} {
		check(client.BeginTransaction())
		check(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		check(client.EndTransaction(ctx, value != "aborted"))
	}
}

// franzGoRead prints the records of the topic, until none has arrived for three seconds.
func franzGoRead(ctx context.Context, s *settings) {
	client := franzGoClient(s, kgo.ConsumeTopics(topic))
	for wait := 30 * time.Second; ; wait = 3 * time.Second {
		limited, cancel := context.WithTimeout(ctx, wait)
		fetches := client.PollFetches(limited)
		cancel()
		if fetches.NumRecords() == 0 {
			return
		}
		fetches.EachRecord(func(record *kgo.Record) { s.process(record.Offset, record.Value) })
	}
}
