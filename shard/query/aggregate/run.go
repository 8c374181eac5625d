package aggregate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster reaches the leaders of shards.
type Cluster interface {
	// WithShards calls query with the number of shards, and fails if devices moved meanwhile.
	WithShards(ctx context.Context, query func(shards uint32) error) error
	// StreamBuckets passes on the frames of Shard.Serve, each valid until use returns.
	StreamBuckets(ctx context.Context, shard telemetry.ShardID, request []byte, use func(frame []byte) error) error
}

// Page is the result of a query.
type Page struct {
	Rows     []Row
	More     bool
	Warnings []string // about devices whose figures are missing or uncertain
	// Assumptions name the counters whose increase would differ with another interpretation.
	Assumptions []string
	// Units are those of the sensors that have the same declared one on all devices.
	Units map[string]string
}

// shardsAtOnce bounds the responses that are in transit. Nodes can share reads between the requests that they have.
const shardsAtOnce = 72

// Run computes a page.
func Run(ctx context.Context, cluster Cluster, q Query, allowance *querymem.Allowance) (page Page, err error) {
	err = cluster.WithShards(ctx, func(shards uint32) (err error) {
		c := &coordinator{Query: q, cluster: cluster, memory: newAccount(ctx, allowance)}
		c.split(shards)
		var rows []Row
		switch {
		case q.Grouped:
			rows, err = c.group(ctx)
		case q.Rank > 0:
			rows, err = c.rank(ctx)
		default:
			rows, err = c.list(ctx)
		}
		if err == nil {
			page, err = c.page(rows)
		}
		return err
	})
	return page, err
}

// coordinator merges the responses of shards.
type coordinator struct {
	Query
	cluster Cluster
	parts   []*part

	mu      sync.Mutex // held while a frame is used
	memory  *account
	outcome outcome
}

// part is the state of one shard.
type part struct {
	shard   telemetry.ShardID
	request request
	more    bool
	next    string      // see outcome.Next
	rows    *rowDecoder // of a list
	ready   bool        // rows.row has not been consumed
}

func (c *coordinator) split(shards uint32) {
	ids := make([][]string, shards)
	for _, id := range c.IDs {
		shard := telemetry.ShardOf(id, shards)
		ids[shard] = append(ids[shard], id)
	}
	for shard := range ids {
		if c.IDs == nil || ids[shard] != nil {
			p := &part{shard: telemetry.ShardID(shard), request: request{Query: c.Query}}
			p.request.IDs = ids[shard]
			c.parts = append(c.parts, p)
		}
	}
}

func (c *coordinator) eachPart(ctx context.Context, do func(context.Context, *part) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(shardsAtOnce)
	for _, p := range c.parts {
		g.Go(func() error { return do(ctx, p) })
	}
	return g.Wait()
}

// ask sends the request of a part. use receives the frames of one kind.
func (c *coordinator) ask(ctx context.Context, p *part, kind byte, use func([]byte) error) error {
	body, err := json.Marshal(wireRequest{request: p.request, Version11: true})
	if err != nil {
		return fmt.Errorf("encode bucket request: %w", err)
	}
	var out outcome
	err = c.cluster.StreamBuckets(ctx, p.shard, body, func(frame []byte) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case len(frame) == 0 || frame[0] != kind && frame[0] != frameOutcome:
			return fmt.Errorf("unexpected frame %.1x in the buckets of shard %d", frame, p.shard)
		case frame[0] == kind:
			return use(frame[1:])
		}
		if err := json.Unmarshal(frame[1:], &out); err != nil {
			return fmt.Errorf("decode the outcome of shard %d: %w", p.shard, err)
		}
		return c.outcome.merge(&out)
	})
	p.more, p.next = out.More, out.Next
	return err
}

func (o *outcome) merge(other *outcome) error {
	if other.Refusal != "" {
		return &RefusedError{Reason: other.Refusal}
	}
	o.Missing = max(o.Missing, other.Missing)
	o.Devices += other.Devices
	o.Fields |= other.Fields
	o.Omitted = append(o.Omitted, other.Omitted...)
	o.Assumptions = append(o.Assumptions, other.Assumptions...)
	for _, text := range other.Warnings {
		o.warn(text)
	}
	return nil
}

func (c *coordinator) page(rows []Row) (Page, error) {
	omitted := slices.Compact(slices.Sorted(slices.Values(c.outcome.Omitted)))
	if len(omitted) > omittedMax || len(omitted) > 0 && len(rows) == 0 && c.After == nil {
		return Page{}, &RefusedError{Reason: omitted[0]}
	}
	missing := cmp.Or(cmp.Or(omitted...), c.outcome.Missing)
	if missing != "" && !c.listsDevices() && !c.Partial {
		return Page{}, refuse("%s; to accept an incomplete result, use --partial or partial=true", missing)
	}
	page := Page{Rows: rows[:min(len(rows), c.Limit)], More: len(rows) > c.Limit}
	for _, reason := range omitted {
		page.Warnings = append(page.Warnings, "omitted "+reason)
	}
	if slices.Sort(c.outcome.Warnings); len(c.outcome.Warnings) > warningsMax {
		c.outcome.Warnings[warningsMax] = "further warnings are not shown"
	}
	page.Warnings = append(page.Warnings, c.outcome.Warnings...)
	page.Units = c.unitsOf(page.Rows)
	page.Assumptions = append(c.mixedUnits(), firstAssumptions(c.outcome.Assumptions)...)
	return page, nil
}

func (c *coordinator) rank(ctx context.Context) ([]Row, error) {
	best := newRanking(&c.Query, c.memory)
	err := c.eachPart(ctx, func(ctx context.Context, p *part) error {
		return c.ask(ctx, p, frameRows, func(frame []byte) (err error) {
			d := newRowDecoder(&c.Query, frame)
			for err == nil && d.next() {
				err = best.add(&d.row)
			}
			return cmp.Or(err, d.in.Err())
		})
	})
	return best.page(), err
}

func (c *coordinator) group(ctx context.Context) (rows []Row, err error) {
	t := newTable(&c.Query, c.memory)
	err = c.eachPart(ctx, func(ctx context.Context, p *part) error {
		return c.ask(ctx, p, frameColumn, func(frame []byte) error {
			in, err := decodeColumn(frame)
			if err != nil {
				return fmt.Errorf("decode the buckets of shard %d: %w", p.shard, err)
			}
			return t.add(in.group, &in.column, in.present)
		})
	})
	if err != nil {
		return nil, err
	}
	for i, field := range c.By {
		if c.outcome.Devices > 0 && c.outcome.Fields&(1<<i) == 0 {
			return nil, refuse("cannot group by %q: none of the selected devices has a value for it", field)
		}
	}
	if c.Rank > 0 {
		best := newRanking(&c.Query, c.memory)
		err = newRowMaker(&c.Query, &c.outcome, best.add).addGroups(t.drain())
		return best.page(), err
	}
	err = newRowMaker(&c.Query, &c.outcome, func(row *Row) error {
		if rows = append(rows, row.clone()); len(rows) > c.Limit {
			return errPageFull
		}
		return nil
	}).addGroups(t.drain())
	if errors.Is(err, errPageFull) {
		err = nil
	}
	return rows, err
}
