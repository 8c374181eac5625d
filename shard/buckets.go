package shard

import "context"

// bucketQueriesSmall queries may use their small allowance of memory at once. Larger ones take turns.
const bucketQueriesSmall = 16

// buckets answers rpc.StreamBuckets.
func (q *streamQuery) buckets(ctx context.Context) error {
	source := q.rows.ForBuckets()
	q.viewer.LimitAggregates(source)
	source.Admit = q.admit
	memory := q.host.bucketMemory.Open()
	defer memory.Close()
	frames, err := source.Serve(ctx, q.request, memory)
	memory.Close() // the reader may be waiting for a query that needs this turn
	for i := 0; i < len(frames) && err == nil; i++ {
		err = q.out.Write(frames[i])
		frames[i] = nil
	}
	return err
}
