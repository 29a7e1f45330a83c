package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/segmentio/kafka-go"
)

func kafkaGoProduce(ctx context.Context, s *settings) {
	writer := &kafka.Writer{Addr: kafka.TCP(s.Bootstrap...), Topic: topic, Async: true}
	writer.Transport = &kafka.Transport{ClientID: s.ClientID}
	if s.Config["acks"] == "all" {
		writer.RequiredAcks = kafka.RequireAll
	}
	writer.Completion = func(messages []kafka.Message, err error) {
		for _, message := range messages {
			logResult(message.Value, err)
		}
	}
	s.sendAll(func(value []byte) {
		if err := writer.WriteMessages(ctx, kafka.Message{Value: value}); err != nil {
			logResult(value, err)
		}
	})
	check(writer.Close())
}

func kafkaGoConsume(ctx context.Context, s *settings) {
	config := kafka.ReaderConfig{Brokers: s.Bootstrap, GroupID: group, Topic: topic}
	config.Dialer = &kafka.Dialer{ClientID: s.ClientID, Timeout: kafka.DefaultDialer.Timeout}
	if s.isReadCommitted() {
		config.IsolationLevel = kafka.ReadCommitted
	}
	reader := kafka.NewReader(config)
	defer reader.Close()
	fmt.Println("ready")
	for ctx.Err() == nil {
		message, err := reader.ReadMessage(ctx)
		if err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		s.process(message.Offset, message.Value)
	}
}
