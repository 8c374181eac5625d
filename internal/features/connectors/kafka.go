package connectors

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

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
	if _, err := lookUpTopic(ctx, client, d.Topic); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// checkTopic exposes what the client would otherwise retry in silence: unreachable brokers, a missing topic and a
// partition without a leader.
func checkTopic(ctx context.Context, client *kgo.Client, topic string) error {
	state, err := lookUpTopic(ctx, client, topic)
	return cmp.Or(err, state.offlineError())
}

// topicState is the metadata of a topic.
type topicState struct {
	name    string
	id      string  // "" if the broker has no topic IDs
	offline []int32 // the partitions without a leader, sorted
}

func (s topicState) offlineError() error {
	switch len(s.offline) {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("partition %d of topic %s has no leader", s.offline[0], s.name)
	}
	return fmt.Errorf("partitions %v of topic %s have no leader", s.offline, s.name)
}

// lookUpTopic fails unless a partition of the topic is usable.
func lookUpTopic(ctx context.Context, client *kgo.Client, topic string) (topicState, error) {
	state := topicState{name: topic}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if errors.Is(err, io.EOF) {
		return state, fmt.Errorf("connect to Kafka: %w: the broker closed the connection, check the TLS and SASL settings", err)
	}
	if err != nil {
		return state, fmt.Errorf("connect to Kafka: %w", err)
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return state, fmt.Errorf("look up topic %s: %w", topic, err)
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				state.offline = append(state.offline, p.Partition)
			}
		}
		slices.Sort(state.offline)
		if len(state.offline) == len(t.Partitions) {
			return state, state.offlineError()
		}
		if t.TopicID != [16]byte{} {
			state.id = hex.EncodeToString(t.TopicID[:])
		}
	}
	return state, nil
}

// noteCompaction warns of a topic that keeps only the latest record of each key. The connector needs no right to read the
// topic's settings, so errors are ignored.
func (w *worker) noteCompaction(ctx context.Context, client *kgo.Client) {
	const policy = "cleanup.policy"
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: w.def.Topic, ConfigNames: []string{policy}},
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Resources) != 1 {
		return
	}
	text := ""
	for _, c := range resp.Resources[0].Configs {
		if c.Name == policy && c.Value != nil && strings.Contains(*c.Value, "compact") {
			text = fmt.Sprintf("topic %s is compacted, so Kafka keeps only the latest record of each device or key; set cleanup.policy=delete to keep all", w.def.Topic)
		}
	}
	w.noticeOn("compaction", text)
}
