package connectors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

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
	client      *orderedProducer
	worker      *worker
	topic       string
	compression string
	batchBytes  int
}

func openKafkaWriter(ctx context.Context, owner *worker) (writer, error) {
	w := &kafkaWriter{worker: owner, topic: owner.def.Topic, compression: cmp.Or(owner.def.Compression, compressionDefault)}
	w.batchBytes = produceBytesMax
	var err error
	if w.client, err = dialProducer(ctx, owner.def, w.compression, w.batchBytes); err != nil {
		return nil, err
	}
	if err := w.check(ctx); err != nil { // each attempt would repeat the records of the other partitions
		w.close()
		return nil, err
	}
	owner.noteCompaction(ctx, w.client.Client)
	return w, nil
}

func dialProducer(ctx context.Context, d *definition, compression string, batchBytes int) (*orderedProducer, error) {
	hooks := &queueHooks{queued: make(chan struct{}, 1)}
	client, err := dialKafka(ctx, d,
		kgo.ProducerBatchCompression(codecs[compression], kgo.NoCompression()),
		kgo.DefaultProduceTopic(d.Topic), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), // murmur2, as in the Java client
		kgo.WithHooks(hooks), kgo.ManualFlushing(), kgo.MaxBufferedRecords(pageRecordsMax),
		kgo.AllowIdempotentProduceCancellation(), kgo.StopProducerOnDataLossDetected(),
		kgo.ProducerBatchMaxBytes(int32(batchBytes)),
	)
	if err != nil {
		return nil, err
	}
	return &orderedProducer{Client: client, hooks: hooks}, nil
}

// produceBytesMax is a quarter of Kafka's default limit, which some operators lower.
const produceBytesMax = 256 << 10

// batchOverhead exceeds the headers of a batch and a record. It is also the client's smallest batch size.
const batchOverhead = 512

// write adapts to the broker's refusals, and then repeats only the refused records.
func (w *kafkaWriter) write(ctx context.Context, messages []message) error {
	for {
		refused, err := w.produce(ctx, messages)
		if err == nil || !w.adapt(refused, err) {
			return err
		}
		client, err := dialProducer(ctx, w.worker.def, w.compression, w.batchBytes)
		if err != nil {
			return err
		}
		w.client.Close()
		w.client = client
		messages = refused
	}
}

// adapt reports whether it has changed a setting that may have caused the error. Azure Event Hubs refuses most codecs.
func (w *kafkaWriter) adapt(refused []message, err error) bool {
	badCodec := errors.Is(err, kerr.UnsupportedForMessageFormat) || errors.Is(err, kerr.UnsupportedCompressionType)
	if badCodec && w.compression != compressionNone {
		w.worker.notice(fmt.Sprintf("the broker refused %s compression, so records are sent uncompressed; see --compression", w.compression))
		w.compression = compressionNone
		return true
	}
	if !errors.Is(err, kerr.MessageTooLarge) && !errors.Is(err, kerr.RecordListTooLarge) {
		return false
	}
	smaller := w.batchBytes / 2
	for _, m := range refused {
		smaller = max(smaller, len(m.device)+len(m.value)+len(m.id)+batchOverhead)
	}
	if smaller >= w.batchBytes {
		return false
	}
	w.batchBytes = smaller
	w.worker.noticeOn("batches", fmt.Sprintf("the broker refused large batches, so they are limited to %d bytes; see the topic's max.message.bytes", smaller))
	return true
}

// produce returns the messages that were not acknowledged, in their order, and the first error.
func (w *kafkaWriter) produce(ctx context.Context, messages []message) (refused []message, err error) {
	deadline, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	results := make([]error, len(messages))
	var pending sync.WaitGroup
	pending.Add(len(messages))
	w.client.enqueue(deadline, messages, func(i int, err error) {
		results[i] = err
		pending.Done()
	})
	if err := w.client.Flush(deadline); err != nil {
		return messages, cmp.Or(w.check(ctx), fmt.Errorf("write to topic %s: no acknowledgement from all in-sync replicas: %w", w.topic, err))
	}
	pending.Wait()
	for i, result := range results {
		if result != nil {
			refused = append(refused, messages[i])
		}
	}
	if err := cmp.Or(results...); err != nil {
		return refused, fmt.Errorf("write to topic %s: %w", w.topic, err)
	}
	return nil, nil
}

func (w *kafkaWriter) check(ctx context.Context) error {
	return checkTopic(ctx, w.client.Client, w.topic)
}

func (w *kafkaWriter) close() { w.client.Close() }
