package connectors

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	metadataPrefix = "sluice:"

	// The timestamps with a special meaning in a ListOffsets request.
	listEnd   = -1
	listStart = -2

	noEpoch = -1
)

// partitionPosition is the position of a source in a Kafka partition.
type partitionPosition struct {
	Offset int64 `json:"offset"` // of the next record; -1 if unknown
	Epoch  int32 `json:"epoch"`  // leader epoch of the previous record
	Clock  int64 `json:"clock,omitempty"`
}

// groupOffset is a position as the consumer group has it.
type groupOffset struct {
	partitionPosition
	bySource bool   // not set by an administrator's tool
	owner    string // the ID of the cluster that committed it, if known
}

func offsetMetadata(clock int64, c Cluster) string {
	return metadataPrefix + strconv.FormatInt(clock, 10) + ":" + c.ID
}

func groupOffsetOf(p *kmsg.OffsetFetchResponseTopicPartition) groupOffset {
	g := groupOffset{partitionPosition: partitionPosition{Offset: p.Offset, Epoch: p.LeaderEpoch}}
	if p.Metadata == nil {
		return g
	}
	if text, ok := strings.CutPrefix(*p.Metadata, metadataPrefix); ok {
		g.bySource = true
		text, g.owner, _ = strings.Cut(text, ":")
		g.Clock, _ = strconv.ParseInt(text, 10, 64)
	}
	return g
}

// locate decides where each newly assigned partition continues.
func (r *kafkaReader) locate(ctx context.Context, client *kgo.Client, resp *kmsg.OffsetFetchResponse) error {
	group := map[int32]groupOffset{}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			group[t.Partitions[i].Partition] = groupOffsetOf(&t.Partitions[i])
		}
	}
	state, err := lookUpTopic(ctx, client, r.topic)
	if err != nil {
		return err
	}
	incarnation := state.id
	offline := func(n int32) bool { return slices.Contains(state.offline, n) }
	oldest, initial, err := r.bounds(ctx, client, slices.DeleteFunc(slices.Sorted(maps.Keys(group)), offline))
	if err != nil {
		return err
	}
	from := r.worker.resumption()
	if from.Incarnation != "" && incarnation != "" && from.Incarnation != incarnation {
		from.Partitions = nil
		r.worker.lost(fmt.Sprintf("topic %s was replaced, so its unread records may be lost", r.topic))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.incarnation = incarnation
	for n, g := range group {
		if from.isForeign(n, g) {
			r.worker.noticeOn("group", fmt.Sprintf("group %s continues where another cluster (%s) stopped, so --from does not apply; "+
				"to read the earlier records, set a new --group", r.worker.def.group(), g.owner))
		}
		if offline(n) { // its bounds are unknown, so the client finds its start once it has a leader
			at, _ := from.choose(n, g, -1)
			r.partitions[n] = &partition{committed: at, clock: timeline{at.Clock}}
			continue
		}
		at, unread := from.choose(n, g, initial[n])
		if unread < oldest[n] {
			r.reportDeleted(n, unread, oldest[n])
		}
		if at.Offset < oldest[n] {
			at.Offset, at.Epoch = oldest[n], noEpoch
		}
		r.partitions[n] = &partition{committed: at, clock: timeline{at.Clock}}
	}
	return nil
}

// isForeign reports whether a partition continues from the offset of an unrelated cluster.
func (r *resumption) isForeign(n int32, group groupOffset) bool {
	_, known := r.Partitions[n]
	return !known && group.owner != "" && group.owner != r.cluster.ID && !r.consumedBeforeRestore(group.owner)
}

// choose returns the position at which a partition continues, and the first offset that the cluster is known to lack.
func (r *resumption) choose(n int32, group groupOffset, initial int64) (at partitionPosition, unread int64) {
	start := partitionPosition{Offset: initial, Epoch: noEpoch}
	saved, known := r.Partitions[n]
	switch {
	case known && group.Offset < 0: // the group has expired or was deleted
		return start, saved.Offset
	case known && r.restored:
		return saved, saved.Offset
	case known && group.bySource && saved.Offset < group.Offset: // a crash, or a rollback of the cluster's disks
		return saved, group.Offset
	case group.Offset < 0:
		return start, initial
	case !known && r.consumedBeforeRestore(group.owner):
		return start, min(initial, group.Offset-1)
	}
	return group.partitionPosition, group.Offset
}

// seek gives the client the positions that locate has chosen.
func (r *kafkaReader) seek(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n, fetched := range offsets[r.topic] {
		if p := r.partitions[n]; p != nil && p.committed.Offset < 0 {
			offsets[r.topic][n] = r.startOffset()
		} else if p != nil && p.committed.Offset != fetched.EpochOffset().Offset {
			offsets[r.topic][n] = kgo.NewOffset().At(p.committed.Offset).WithEpoch(p.committed.Epoch)
		}
	}
	return offsets, nil
}

// startOffset is where a new group starts.
func (r *kafkaReader) startOffset() kgo.Offset {
	if start := r.worker.def.start().UnixMilli(); start > 0 {
		return kgo.NewOffset().AfterMilli(start)
	}
	return kgo.NewOffset().AtStart()
}

// bounds returns the oldest offset of each partition, and the offset at which a new group starts.
func (r *kafkaReader) bounds(ctx context.Context, client *kgo.Client, partitions []int32) (oldest, initial map[int32]int64, err error) {
	start := r.worker.def.start()
	if oldest, err = r.listOffsets(ctx, client, partitions, listStart); err != nil || start.UnixMilli() <= 0 {
		return oldest, oldest, err
	}
	// The end comes first, so that a record written between the requests is not skipped.
	if initial, err = r.listOffsets(ctx, client, partitions, listEnd); err != nil {
		return nil, nil, err
	}
	later, err := r.listOffsets(ctx, client, partitions, start.UnixMilli())
	maps.Copy(initial, later)
	return oldest, initial, err
}

// listOffsets omits the partitions that have no record at or after the timestamp.
func (r *kafkaReader) listOffsets(ctx context.Context, client *kgo.Client, partitions []int32, timestamp int64) (map[int32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	topic := kmsg.ListOffsetsRequestTopic{Topic: r.topic}
	for _, n := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = n, timestamp
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = 1 // read committed
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	offsets := map[int32]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("list offsets of partition %d: %w", p.Partition, err)
			}
			if p.Offset >= 0 {
				offsets[p.Partition] = p.Offset
			}
		}
	}
	return offsets, nil
}

func (r *kafkaReader) position() (position, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := position{Incarnation: r.incarnation, Partitions: map[int32]partitionPosition{}}
	for n, p := range r.partitions {
		if p.committed.Offset >= 0 {
			at.Partitions[n] = p.committed
		}
	}
	return at, len(at.Partitions) > 0
}
