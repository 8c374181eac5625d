package connector

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// dialKafka returns a client that has found the connector's topic.
func dialKafka(ctx context.Context, d *definition, opts ...kgo.Opt) (*kgo.Client, error) {
	tlsConfig, err := d.tlsConfig()
	if err != nil {
		return nil, err
	}
	opts = append(opts, kgo.SeedBrokers(d.Servers...), kgo.ClientID("sluice-"+d.name), kgo.WithContext(ctx), kgo.DisableClientMetrics(),
		kgo.DialTimeout(requestTimeout/2), kgo.RetryTimeout(requestTimeout/4)) // shorter, so that the error names the cause
	if tlsConfig != nil {
		opts = append(opts, kgo.DialTLSConfig(tlsConfig))
	}
	if d.SASL != "" {
		opts = append(opts, kgo.SASL(d.saslMechanism(ctx)))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("configure Kafka client: %w", err)
	}
	if err := checkTopic(ctx, client, d.Topic); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// checkTopic exposes what the client would otherwise retry in silence: unreachable brokers and a missing topic.
func checkTopic(ctx context.Context, client *kgo.Client, topic string) error {
	_, err := lookUpTopic(ctx, client, topic)
	return err
}

// lookUpTopic returns the ID of a usable topic, or "" if the broker has no topic IDs.
func lookUpTopic(ctx context.Context, client *kgo.Client, topic string) (topicID string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if errors.Is(err, io.EOF) {
		return "", fmt.Errorf("connect to Kafka: %w: the broker closed the connection, check the TLS and SASL settings", err)
	}
	if err != nil {
		return "", fmt.Errorf("connect to Kafka: %w", err)
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return "", fmt.Errorf("look up topic %s: %w", topic, err)
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				return "", fmt.Errorf("partition %d of topic %s has no leader", p.Partition, topic)
			}
		}
		if t.TopicID != [16]byte{} {
			topicID = hex.EncodeToString(t.TopicID[:])
		}
	}
	return topicID, nil
}
