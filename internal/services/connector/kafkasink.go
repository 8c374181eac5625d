package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// idHeader carries the ID by which a consumer recognizes a repeated record.
const idHeader = "sluice-id"

const (
	compressionNone    = "none"
	compressionDefault = "snappy"
)

var codecs = map[string]kgo.CompressionCodec{
	compressionNone:    kgo.NoCompression(),
	compressionDefault: kgo.SnappyCompression(),
	"gzip":             kgo.GzipCompression(),
	"lz4":              kgo.Lz4Compression(),
	"zstd":             kgo.ZstdCompression(),
}

type kafkaWriter struct {
	client      *kgo.Client
	worker      *worker
	topic       string
	compression string
}

func openKafkaWriter(ctx context.Context, owner *worker) (writer, error) {
	w := &kafkaWriter{worker: owner, topic: owner.def.Topic, compression: cmp.Or(owner.def.Compression, compressionDefault)}
	var err error
	if w.client, err = dialProducer(ctx, owner.def, w.compression); err != nil {
		return nil, err
	}
	return w, nil
}

func dialProducer(ctx context.Context, d *definition, compression string) (*kgo.Client, error) {
	return dialKafka(ctx, d,
		kgo.ProducerBatchCompression(codecs[compression], kgo.NoCompression()),
		kgo.DefaultProduceTopic(d.Topic), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), // murmur2, as in the Java client
		// An error fails all later records of its partition, provided that they are already buffered.
		kgo.ManualFlushing(), kgo.MaxBufferedRecords(pageRecordsMax),
		kgo.AllowIdempotentProduceCancellation(), kgo.StopProducerOnDataLossDetected(),
		kgo.ProducerBatchMaxBytes(produceBytesMax),
	)
}

// produceBytesMax is a quarter of Kafka's default limit, which some operators lower.
const produceBytesMax = 256 << 10

// write continues without compression if the broker refuses the codec, as Azure Event Hubs does.
func (w *kafkaWriter) write(ctx context.Context, messages []message) error {
	err := w.produce(ctx, messages)
	refused := errors.Is(err, kerr.UnsupportedForMessageFormat) || errors.Is(err, kerr.UnsupportedCompressionType)
	if !refused || w.compression == compressionNone {
		return err
	}
	client, err := dialProducer(ctx, w.worker.def, compressionNone)
	if err != nil {
		return err
	}
	w.worker.notice(fmt.Sprintf("the broker refused %s compression, so records are sent uncompressed; see --compression", w.compression))
	w.client.Close()
	w.client, w.compression = client, compressionNone
	return w.produce(ctx, messages)
}

func (w *kafkaWriter) produce(ctx context.Context, messages []message) error {
	deadline, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	results := make(chan error, len(messages))
	for _, m := range messages {
		r := &kgo.Record{Key: []byte(m.device), Value: m.value, Headers: []kgo.RecordHeader{{Key: idHeader, Value: []byte(m.id)}}}
		w.client.Produce(deadline, r, func(_ *kgo.Record, err error) { results <- err })
	}
	if err := w.client.Flush(deadline); err != nil {
		return cmp.Or(w.check(ctx), fmt.Errorf("write to topic %s: no acknowledgement from all in-sync replicas: %w", w.topic, err))
	}
	for range messages {
		if err := <-results; err != nil {
			return fmt.Errorf("write to topic %s: %w", w.topic, err)
		}
	}
	return nil
}

func (w *kafkaWriter) check(ctx context.Context) error { return checkTopic(ctx, w.client, w.topic) }

func (w *kafkaWriter) close() { w.client.Close() }
