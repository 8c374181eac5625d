package connectors

import (
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

func TestEmptyProtobufRecordIsAReadingButATombstoneIsNot(t *testing.T) {
	t.Parallel()
	level := &descriptorpb.FieldDescriptorProto{Name: new("level"), Number: new(int32(1)), Type: descriptorpb.FieldDescriptorProto_TYPE_INT32.Enum()}
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{{
		Name: new("tank.proto"), Syntax: new("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("Tank"), Field: []*descriptorpb.FieldDescriptorProto{level}}},
	}}}
	rules := "rules: [{topic: 'kafka/readings/tank-{device}', payload: protobuf, message: Tank}]\n"
	kafka, cfg := startKafka(t)
	n := startNode(t)
	if err := n.mapper.Set(map[string]string{"site": mapping.WithDescriptorSet(rules, try(proto.Marshal(set)).must(t))}); err != nil {
		t.Fatal(err)
	}
	produce(t, kafkaClient(t, kafka),
		&kgo.Record{Key: []byte("tank-zero"), Value: []byte{}},
		&kgo.Record{Key: []byte("tank-deleted")},
		&kgo.Record{Key: []byte("json"), Value: []byte{}},
	)
	n.set(v1.ConnectorSource, cfg)
	status := n.awaitRecords(3)
	if stored := n.stored(); status.Skipped != 2 || len(stored) != 1 || stored[0].Device != "zero" || stored[0].Reason != "" {
		t.Errorf("got %d skipped and %+v, want 2 and a reading of the device zero", status.Skipped, stored)
	}
	if valueOf(&nats.Msg{}) == nil || valueOf(&nats.Msg{Header: nats.Header{"KV-Operation": {"DEL"}}}) != nil {
		t.Error("an empty NATS message must be a tombstone only if it has a marker")
	}
}
