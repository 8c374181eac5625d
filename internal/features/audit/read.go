package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
)

// ParsePosition reads what String has written.
func ParsePosition(text string) (auditlog.Position, error) {
	p := auditlog.Position{}
	for _, part := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) {
		name, number, _ := strings.Cut(strings.TrimSpace(part), ":")
		n, err := strconv.ParseUint(number, 10, 64)
		if _, ok := chain.LogOf(name); !ok || err != nil {
			return nil, fmt.Errorf("invalid position %q: use the form acts:812,devices:3,refusals:95", text)
		}
		p[name] = n
	}
	return p, nil
}

// ErrAhead is wrapped for a position after the end of its log.
var ErrAhead = errors.New("the position is ahead of the audit log")

// readBytes is what one question to the shard brings, about.
const readBytes = 1 << 20

// Read passes the lines of the log to each: every log in its order, and together about in that of time. ask brings a
// question to the shard of the log.
func Read(ctx context.Context, ask func(ctx context.Context, question []byte) ([]byte, error), s auditlog.Selection, each func(line []byte) error) error {
	var logs []*reader
	for l := chain.Acts; l <= chain.Refusals; l++ {
		if s.Log == "" || s.Log == l.String() {
			logs = append(logs, &reader{log: l, after: s.After[l.String()]})
		}
	}
	since := int64(0)
	if !s.From.IsZero() {
		since = s.From.UnixMicro()
	}
	for {
		for _, r := range logs {
			if err := r.fill(ctx, ask, since); err != nil {
				return err
			}
		}
		logs = slices.DeleteFunc(logs, func(r *reader) bool { return len(r.lines) == 0 })
		if len(logs) == 0 {
			return nil
		}
		next := slices.MinFunc(logs, func(a, b *reader) int { return strings.Compare(a.head.Time, b.head.Time) })
		if selects(&s, &next.head) {
			if err := each(next.lines[0]); err != nil {
				return err
			}
		}
		if err := next.step(); err != nil {
			return err
		}
	}
}

func selects(s *auditlog.Selection, r *Record) bool {
	return (s.Who == "" || s.Who == r.Who) && (s.Action == "" || s.Action == r.Action) &&
		(s.From.IsZero() || r.Time >= s.From.UTC().Format(timeForm)) && (s.To.IsZero() || r.Time < s.To.UTC().Format(timeForm))
}

// reader is one of the logs while it is read.
type reader struct {
	log   chain.Log
	after uint64
	end   uint64 // what came later than the first question is left for the next time
	lines [][]byte
	head  Record // of the first line
}

// fill gets more lines if there are none left.
func (r *reader) fill(ctx context.Context, ask func(context.Context, []byte) ([]byte, error), since int64) error {
	if len(r.lines) > 0 || r.end > 0 && r.after >= r.end {
		return nil
	}
	b, err := ask(ctx, chain.AskLines(r.log, r.after, since, readBytes))
	if err != nil {
		return err
	}
	got, err := chain.ReadLines(b)
	if err != nil {
		return fmt.Errorf("read audit log: %w", err)
	}
	if r.after > got.Last {
		return fmt.Errorf("%w: requested %s record %d, but the last is %d", ErrAhead, r.log, r.after, got.Last)
	}
	if r.end == 0 {
		r.end = got.Last
	}
	r.lines = got.Lines
	return r.decode()
}

func (r *reader) decode() error {
	if len(r.lines) == 0 {
		return nil
	}
	r.head = Record{}
	if err := json.Unmarshal(r.lines[0], &r.head); err != nil || r.head.Chain == nil {
		return fmt.Errorf("decode %s audit record after %d: %w", r.log, r.after, err)
	}
	return nil
}

func (r *reader) step() error {
	r.after, r.lines = r.head.Chain.Seq, r.lines[1:]
	return r.decode()
}
