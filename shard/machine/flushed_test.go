package machine

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestReportsOfAGapAddUp: whatever the database does, and in whichever order and
// how often the log hears of it, a replica counts each row and message once, and
// never more than is stored.
func TestReportsOfAGapAddUp(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		p := pending{retain: true}
		index := uint64(0)
		var blocks []*Block
		var has telemetry.Watermarks // the database
		reports := []telemetry.Watermarks{has}
		upTo := func(from, to uint64) uint64 { return rapid.Uint64Range(from, to).Draw(rt, "to") }
		messages := uint64(0)
		actions := map[string]func(*rapid.T){
			"block": func(*rapid.T) {
				index += upTo(1, 3)
				late := uint32(upTo(0, 2)) // each with a row
				b := &Block{index: index, messages: [2]uint32{uint32(upTo(0, 9)), late}, rows: [2]uint32{uint32(upTo(0, 40)), late}}
				blocks = append(blocks, b)
				p.add(b)
			},
			"live": func(rt *rapid.T) {
				from := has.To[0]
				if from == index {
					return
				}
				has.To[0] = upTo(from+1, index)
				if end := upTo(from, has.To[0]-1); !has.Gap.Open() && end > from {
					has.Gap = telemetry.Gap{From: from, To: end}
				}
			},
			"late": func(*rapid.T) { has.To[1] = upTo(has.To[1], index) },
			"backlog": func(*rapid.T) {
				if has.Gap.Open() {
					if has.Gap.From = upTo(has.Gap.From+1, has.Gap.To); !has.Gap.Open() {
						has.Gap = telemetry.Gap{}
					}
				}
			},
			"report": func(rt *rapid.T) {
				reports = append(reports, has)
				r := reports[upTo(uint64(max(0, len(reports)-4)), uint64(len(reports)-1))]
				for lane := range telemetry.Lane(telemetry.Lanes) {
					entry := FlushedEntry(lane, r.To[lane], telemetry.Gap{})
					if lane == telemetry.LaneLive {
						entry = FlushedEntry(lane, r.To[lane], r.Gap)
					}
					body, err := controlBody(entry)
					if err != nil {
						rt.Fatal(err)
					}
					l, to, gap, _, err := decodeFlushed(body, entry[1])
					if err != nil {
						rt.Fatal(err)
					}
					n, err := p.flushed(l, to, gap)
					if err != nil {
						rt.Fatal(err)
					}
					messages += n
				}
			},
			"restart": func(rt *rapid.T) {
				q := pending{retain: true}
				if err := q.decode(wire.NewReader(headOf(rt, p.head()))); err != nil {
					rt.Fatal(err)
				}
				for b := range p.between(p.durable, 1<<62).All() {
					if err := q.restoreBlock(b); err != nil {
						rt.Fatal(err)
					}
				}
				p = q
			},
			"": func(rt *rapid.T) {
				if err := agree(&p, blocks, has, messages); err != nil {
					rt.Fatal(err)
				}
			},
		}
		rt.Repeat(actions)
	})
}

// agree holds what a replica counts against the blocks and the database.
func agree(p *pending, blocks []*Block, has telemetry.Watermarks, messages uint64) error {
	var rows [telemetry.Lanes]uint64
	var gapRows, counted uint64
	stored := true
	for _, b := range blocks {
		for lane := range telemetry.Lane(telemetry.Lanes) {
			known := p.watermarks.Has(lane, b.index)
			switch {
			case known && !has.Has(lane, b.index):
				return fmt.Errorf("block %d counts as stored (%+v), the database has %+v", b.index, p.watermarks, has)
			case known:
				counted += uint64(b.messages[lane])
			case b.index > p.watermarks.To[lane]:
				rows[lane] += uint64(b.rows[lane])
			default:
				gapRows += uint64(b.rows[lane])
			}
			stored = stored && (known || b.rows[lane] == 0 && lane == telemetry.LaneLate)
		}
		if b.index <= p.durable && !stored {
			return fmt.Errorf("block %d is let go of (%d), but not stored: %+v", b.index, p.durable, p.watermarks)
		}
	}
	if rows != p.rows || gapRows != p.gapRows || counted != messages {
		return fmt.Errorf("%v and %d rows wait, %d messages are stored; counted were %v, %d and %d", rows, gapRows, counted, p.rows, p.gapRows, messages)
	}
	return nil
}
