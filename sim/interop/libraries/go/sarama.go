package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

func saramaProduce(_ context.Context, s *settings) {
	config := sarama.NewConfig()
	config.ClientID = s.ClientID
	config.Producer.Return.Successes = true
	if s.Config["enable.idempotence"] == true {
		config.Producer.Idempotent, config.Net.MaxOpenRequests = true, 1
	}
	if config.Producer.Idempotent || s.Config["acks"] == "all" {
		config.Producer.RequiredAcks = sarama.WaitForAll
	}
	if retries, ok := s.Config["retries"].(float64); ok {
		config.Producer.Retry.Max = int(retries)
	}
	producer, err := sarama.NewAsyncProducer(s.Bootstrap, config)
	check(err)
	var pending sync.WaitGroup
	go func() {
		for {
			select {
			case message := <-producer.Successes():
				logResult(message.Metadata.([]byte), nil)
			case failure := <-producer.Errors():
				logResult(failure.Msg.Metadata.([]byte), failure.Err)
			}
			pending.Done()
		}
	}()
	s.sendAll(func(value []byte) {
		pending.Add(1)
		producer.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(value), Metadata: value}
	})
	pending.Wait()
}

type saramaHandler struct{ *settings }

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		if session.Context().Err() != nil {
			break
		}
		h.process(message.Offset, message.Value)
		session.MarkMessage(message, "")
	}
	return nil
}

func saramaConsume(ctx context.Context, s *settings) {
	config := sarama.NewConfig()
	config.ClientID = s.ClientID
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if s.isReadCommitted() {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	member, err := sarama.NewConsumerGroup(s.Bootstrap, group, config)
	check(err)
	defer member.Close()
	fmt.Println("ready")
	for ctx.Err() == nil {
		if err := member.Consume(ctx, []string{topic}, saramaHandler{s}); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}
