package connectors

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func (n *testNode) awaitNotice(text string) {
	n.t.Helper()
	n.await("the notice has "+text, func(s v1.ConnectorStatus) bool { return strings.Contains(s.Notice, text) })
}

func TestKafkaSourceReadsAroundAnOfflinePartition(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t, kfake.SeedTopics(2, "plant"))
	cfg.Topic = "plant"
	producer := kafkaClient(t, kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for partition := range int32(2) {
		produce(t, producer, &kgo.Record{Topic: "plant", Partition: partition, Key: []byte("pump"), Value: []byte(reading)})
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &cfg.Topic}}
	metadata := try(request.RequestWith(t.Context(), producer)).must(t)
	partitions := metadata.Topics[0].Partitions
	offline := &partitions[slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == 1 })]
	offline.Leader = -1
	offline.ErrorCode = kerr.LeaderNotAvailable.Code
	var healed atomic.Bool
	kafka.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		response := *metadata
		response.Version = req.GetVersion()
		return &response, nil, !healed.Load()
	})

	n := startNode(t)
	n.set(v1.ConnectorSource, cfg)
	n.awaitRecords(1)
	n.awaitNotice("partition 1")
	if alarms := n.running()[0].alarms(time.Now().Add(alarmAfter)); len(alarms) != 1 || !strings.Contains(alarms[0].Text, "partition 1") {
		t.Errorf("alarms: %v", alarms)
	}
	healed.Store(true)
	n.await("the partition is read", func(s v1.ConnectorStatus) bool { return s.Records == 2 && s.Notice == "" })
	n.wantNoTrouble()
}

func TestKafkaSinkOnASmallCompactedTopic(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t)
	cfg.Topic = "small"
	cfg.Compression = compressionNone
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: cfg.Topic, NumPartitions: 3, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "max.message.bytes", Value: new("8000")}, {Name: "cleanup.policy", Value: new("compact")}},
	}}
	try(create.RequestWith(t.Context(), kafkaClient(t, kafka))).must(t)
	n := startNode(t)
	for device, count := range map[string]int{"busy": 500, "a": 1, "b": 1, "c": 1, "d": 1} {
		n.feed.add(device, count)
	}
	n.set(v1.ConnectorSink, cfg)
	n.awaitRecords(504)
	n.awaitNotice("max.message.bytes")
	n.awaitNotice("compacted")
	var records int64
	for _, p := range kafka.PartitionInfos(cfg.Topic) {
		records += p.HighWatermark
	}
	if records != 504 {
		t.Errorf("the topic has %d records, want 504", records)
	}
}

func TestKafkaSourceNamesTheClusterThatUsedItsGroup(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t)
	produce(t, kafkaClient(t, kafka), &kgo.Record{Topic: cfg.Topic, Key: []byte("pump"), Value: []byte(reading)})
	trial := startNode(t)
	trial.set(v1.ConnectorSource, cfg)
	trial.awaitRecords(1)
	trial.disown()
	n := startNodeOf(t, Cluster{ID: "production"}, "")
	n.set(v1.ConnectorSource, cfg)
	n.awaitNotice("another cluster (original)")
}
