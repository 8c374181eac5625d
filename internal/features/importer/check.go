package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// Check reads the whole input as an import does and sends nothing. Of cfg it uses Input, Strict, KeepRepeats,
// Understood and Bad. The summary has what would be sent.
func Check(cfg Config) (Summary, error) { return CheckContext(context.Background(), cfg) }

// CheckContext is Check with a context for the lookups of series. For an input with topics, it also uses Mappings and Series.
func CheckContext(ctx context.Context, cfg Config) (sum Summary, err error) {
	if err := cfg.Input.Validate(); err != nil {
		return sum, err
	}
	src, err := datafile.Open(cfg.Input)
	if err != nil {
		return sum, err
	}
	defer src.Close()
	if sum.Ignored = src.LeftOut; cfg.Understood != nil {
		cfg.Understood(src)
	}
	if err := errors.Join(strict(&cfg, src), checkMappings(&cfg, src)); err != nil {
		return sum, err
	}
	rows, err := src.Rows()
	if err != nil {
		return sum, err
	}
	defer rows.Close()
	m := newMaker(ctx, &cfg, src, rows)
	for more := true; more; {
		var c chunk
		c, more = m.chunk()
		for i := range c.items {
			it := &c.items[i]
			if !it.more {
				sum.Lines += it.last - it.first + 1
			}
			sum.Messages += int64(it.messages)
			sum.Readings += int64(it.readings)
			sum.Repeated += int64(it.repeated)
			if it.messages > 0 {
				sum.Cells += int64(len(it.bad))
				sum.AcceptedRecords++
			} else {
				sum.add(it.unsent())
			}
			if it.err != nil {
				it.bad = append(it.bad, it.err.Error())
			}
			for _, reason := range it.bad {
				if cfg.Bad != nil {
					cfg.Bad(it.first, reason)
				}
			}
		}
		if c.err != nil && !errors.Is(c.err, io.EOF) {
			return sum, c.err
		}
	}
	sum.Doubtful, sum.Contents = rows.Doubtful(), m.seen
	return sum, m.account(sum.Counts)
}

func newMaker(ctx context.Context, cfg *Config, src *datafile.File, rows *datafile.Rows) *maker {
	m := &maker{file: src, rows: rows, expiredBefore: cfg.ExpiredBefore, repeats: repeats{keep: cfg.KeepRepeats}}
	if src.Format.Kind == datafile.KindMessages {
		m.ndjson = &ndjson{scanner: telemetry.NewScanner(), fallback: cfg.Input.DeviceID}
	}
	if src.Format.Topics {
		m.ndjson = &ndjson{scanner: telemetry.NewScanner()}
		rows.Convert(newMapper(ctx, cfg).convert)
	}
	return m
}

// checkMappings refuses an input whose format, from a format file or a state file, does not fit Config.Mappings.
func checkMappings(cfg *Config, src *datafile.File) error {
	switch {
	case src.Format.Topics && src.Format.Kind == datafile.KindMessages:
		return fmt.Errorf("%s has telemetry payloads, which need no mapping: omit --mapped", src.Name())
	case src.Format.Topics != (cfg.Mappings != nil):
		return fmt.Errorf("%s: --mapped must be the same as in the saved format or the interrupted import; --restart starts over", src.Name())
	}
	return nil
}

// strict refuses what would be left out, if that is wanted.
func strict(cfg *Config, src *datafile.File) error {
	if !cfg.Strict || len(src.LeftOut) == 0 {
		return nil
	}
	return fmt.Errorf("%s: would skip %s: use --map COLUMN=NAME or COLUMN=@skip, select columns with --sensors, or omit --strict", src.Name(), strings.Join(src.LeftOut, ", "))
}
