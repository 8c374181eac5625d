package aggregate

import (
	"bytes"
	"cmp"
	"context"
	"math"
)

// firstSharesMax times its share is the most that a shard returns at first, even if that divides a device.
const firstSharesMax = 4

// list merges the rows of devices. Each shard computes its share of the page, and more when the merge has consumed that.
func (c *coordinator) list(ctx context.Context) ([]Row, error) {
	wanted := c.Limit + 1
	err := c.eachPart(ctx, func(ctx context.Context, p *part) error {
		return c.fetch(ctx, p, c.share(wanted), min(wanted, firstSharesMax*c.share(wanted)))
	})
	if err != nil {
		return nil, err
	}
	rows := make([]Row, 0, min(wanted, c.fetchedRowsMax()))
	values := make([]float64, 0, cap(rows)*len(c.Funcs))
	for p := c.lowest(); p != nil; p = c.lowest() {
		if !p.ready {
			p.request.After = &Position{Owner: p.next, Start: math.MinInt64}
			if err := c.fetch(ctx, p, c.share(wanted-len(rows)), wanted-len(rows)); err != nil {
				return nil, err
			}
			continue
		}
		for owner := p.rows.row.Owner; p.ready && p.rows.row.Owner == owner; {
			row := &p.rows.row
			values = append(values, row.Values...)
			if rows = append(rows, Row{row.Position, row.Time, values[len(values)-len(c.Funcs):]}); len(rows) == wanted {
				return rows, nil
			}
			if err := c.step(ctx, p, wanted-len(rows)); err != nil {
				return nil, err
			}
		}
	}
	return rows, nil
}

// share includes a margin, because devices are not spread evenly.
func (c *coordinator) share(rows int) int { return (rows+rows/16)/len(c.parts) + 16 }

// fetchedRowsMax is an upper bound of the rows that the parts hold.
func (c *coordinator) fetchedRowsMax() int {
	size := 0
	for _, p := range c.parts {
		size += p.rows.in.Len() + len(p.rows.frames)*frameBytes
	}
	return len(c.parts) + size/(8*len(c.Funcs)+4)
}

// lowest returns the part with the next device, or nil.
func (c *coordinator) lowest() (best *part) {
	for _, p := range c.parts {
		if p.device() != "" && (best == nil || p.device() < best.device()) {
			best = p
		}
	}
	return best
}

// device returns the part's next device, whose rows may not be fetched yet. It is empty at the end.
func (p *part) device() string {
	if p.ready {
		return p.rows.row.Owner
	}
	return p.next
}

// step moves a part to its next row.
func (c *coordinator) step(ctx context.Context, p *part, missing int) error {
	if p.ready = p.rows.next(); p.ready || !p.more || p.next != "" || p.rows.in.Err() != nil {
		return p.rows.in.Err()
	}
	p.request.After = &p.rows.row.Position
	return c.fetch(ctx, p, c.share(missing), missing)
}

func (c *coordinator) fetch(ctx context.Context, p *part, share, limit int) error {
	p.request.Share, p.request.Limit = share, limit
	p.rows = newRowDecoder(&c.Query)
	err := c.ask(ctx, p, frameRows, func(frame []byte) error {
		p.rows.frames = append(p.rows.frames, bytes.Clone(frame))
		return nil
	})
	p.ready = p.rows.next()
	return cmp.Or(err, p.rows.in.Err())
}
