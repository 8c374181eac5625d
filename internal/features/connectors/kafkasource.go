package connectors

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// fetchBytesMax is per broker, and compressed.
	fetchBytesMax = 8 << 20
	// joinTimeout exceeds the minute for which a rebalance may wait for an earlier member.
	joinTimeout = 90 * time.Second
)

type kafkaReader struct {
	client  *kgo.Client
	worker  *worker
	topic   string
	batch   []*kgo.Record
	clocks  map[int32]*timeline // of the partitions in the batch
	opened  time.Time
	checked time.Time // when the topic was last looked up

	mu          sync.Mutex // the client calls locate and seek from its own goroutine
	incarnation string
	partitions  map[int32]*partition
}

type partition struct {
	clock     timeline
	committed partitionPosition
	end       int64
}

func openKafkaReader(ctx context.Context, w *worker) (reader, error) {
	d := w.def
	r := &kafkaReader{worker: w, topic: d.Topic, partitions: map[int32]*partition{}, opened: time.Now()}
	var err error
	r.client, err = dialKafka(ctx, d,
		kgo.ConsumeTopics(d.Topic), kgo.ConsumerGroup(d.group()), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()),
		// With static membership, the next node replaces this one at once instead of waiting for its session to expire.
		kgo.InstanceID("sluice-"+d.stateName()),
		kgo.OnOffsetsFetched(r.locate), kgo.AdjustFetchOffsetsFn(r.seek), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), // committed too, so that the lag reaches zero
		kgo.FetchMaxBytes(fetchBytesMax), kgo.MetadataMaxAge(time.Minute),
	)
	if err != nil {
		return nil, err
	}
	w.noteCompaction(ctx, r.client)
	return r, nil
}

// partition requires r.mu.
func (r *kafkaReader) partition(n int32) *partition {
	if r.partitions[n] == nil {
		r.partitions[n] = &partition{committed: partitionPosition{Offset: -1, Epoch: noEpoch}}
	}
	return r.partitions[n]
}

func (r *kafkaReader) read(ctx context.Context) ([]record, error) {
	poll, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	fetches := r.client.PollRecords(poll, batchRecordsMax)
	for _, e := range fetches.Errors() {
		if truncation, ok := errors.AsType[*kgo.ErrDataLoss](e.Err); ok {
			r.followTruncation(truncation)
		} else if e.Topic != "" || !errors.Is(e.Err, poll.Err()) {
			return nil, fmt.Errorf("read topic %s: %w", r.topic, e.Err)
		}
	}
	if r.batch = fetches.Records(); len(r.batch) > 0 {
		if time.Since(r.checked) >= checkInterval {
			_ = r.checkPartitions(ctx) // the records show that the topic is reachable
		}
		return r.recordsOf(fetches), nil
	}
	if err := r.checkPartitions(ctx); err != nil {
		return nil, err
	}
	if _, generation := r.client.GroupMetadata(); generation < 0 && time.Since(r.opened) > joinTimeout {
		return nil, fmt.Errorf("join the consumer group: no answer from its coordinator within %s", joinTimeout)
	}
	return nil, nil
}

// checkPartitions reports partitions without a leader, and fails only if none can be read.
func (r *kafkaReader) checkPartitions(ctx context.Context) error {
	state, err := lookUpTopic(ctx, r.client, r.topic)
	r.checked = time.Now()
	if err == nil {
		r.worker.setOffline(state.offlineError())
	}
	return err
}

// followTruncation handles the client's notice that it has moved back to a valid offset.
func (r *kafkaReader) followTruncation(e *kgo.ErrDataLoss) {
	r.worker.lost(fmt.Sprintf("Kafka truncated partition %d, which was read up to offset %d and continues at %d: unread records may be lost",
		e.Partition, e.ConsumedTo, e.ResetTo))
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.partition(e.Partition)
	p.committed.Offset, p.committed.Epoch = e.ResetTo, noEpoch
}

func (r *kafkaReader) reportDeleted(partition int32, from, next int64) {
	if from = max(from, 0); from < next {
		r.worker.lost(fmt.Sprintf("Kafka deleted offsets %d to %d of partition %d before this cluster read them", from, next-1, partition))
	}
}

func (r *kafkaReader) recordsOf(fetches kgo.Fetches) (records []record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clocks = map[int32]*timeline{}
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) == 0 {
			return
		}
		p := r.partition(f.Partition)
		if r.clocks[f.Partition] == nil {
			first := f.Records[0].Offset
			if p.committed.Offset >= 0 {
				r.reportDeleted(f.Partition, p.committed.Offset, min(first, f.LogStartOffset))
			}
			if first != p.committed.Offset {
				p.committed.Offset, p.committed.Epoch = first, noEpoch
			}
			r.clocks[f.Partition] = &p.clock
		}
		p.end = f.HighWatermark
		for _, k := range f.Records {
			if !k.Attrs.IsControl() {
				// The timestamp tells apart the records of a topic that was created again.
				id := fmt.Sprintf("kafka:%s:%d:%d:%d", k.Topic, k.Partition, k.Offset, k.Timestamp.UnixMilli())
				records = append(records, record{id: id, topic: k.Topic, key: k.Key, value: k.Value, time: k.Timestamp.UnixMicro(), clock: &p.clock})
			}
		}
	})
	return records
}

func (r *kafkaReader) commit(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	cluster := r.worker.deps.Cluster()
	ctx = kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error {
		for _, t := range req.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				p.Metadata = new(offsetMetadata(r.clocks[p.Partition].last, cluster))
			}
		}
		return nil
	})
	if err := r.client.CommitRecords(ctx, r.batch...); err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range r.batch {
		r.partition(k.Partition).committed = partitionPosition{Offset: k.Offset + 1, Epoch: k.LeaderEpoch, Clock: r.clocks[k.Partition].last}
	}
	return nil
}

func (r *kafkaReader) lag() (lag int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.partitions {
		if p.committed.Offset >= 0 {
			lag += max(p.end-p.committed.Offset, 0)
		}
	}
	return lag
}

func (r *kafkaReader) close() { r.client.Close() }
