package securitycmd

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// auditCursor is how far the audit log has been read. A cluster that was restored, rolled back or recovered gives the same numbers to
// other records, so the cursor also has the hash of the last record of each log.
type auditCursor struct {
	after  auditlog.Position
	hashes map[string]string // by log; missing for a position of an earlier release
	saved  time.Time         // when such a position was written
}

func newAuditCursor() *auditCursor {
	return &auditCursor{after: auditlog.Position{}, hashes: map[string]string{}}
}

// auditHashes is the file beside a position. The position itself stays a valid value for the parameter after.
type auditHashes struct {
	Position string            `json:"position"` // that the hashes belong to
	Hashes   map[string]string `json:"hashes"`
}

const auditHashesSuffix = ".hashes"

// loadAuditCursor reads a position file, which need not exist.
func loadAuditCursor(path string) (*auditCursor, error) {
	c := newAuditCursor()
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the position: %w", err)
	}
	if c.after, err = audit.ParsePosition(strings.TrimSpace(string(text))); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if info, err := os.Stat(path); err == nil {
		c.saved = info.ModTime()
	}
	var h auditHashes
	if text, err := os.ReadFile(path + auditHashesSuffix); err == nil && json.Unmarshal(text, &h) == nil && h.Position == c.after.String() {
		maps.Copy(c.hashes, h.Hashes)
	}
	return c, nil
}

// encode returns the content of the file of hashes, which changes whenever the cursor does.
func (c *auditCursor) encode() string {
	text, _ := json.Marshal(auditHashes{c.after.String(), c.hashes}) // only strings
	return string(text)
}

func (c *auditCursor) save(path string) error {
	for _, file := range [][2]string{{path + auditHashesSuffix, c.encode()}, {path, c.after.String()}} {
		if err := vfs.ReplaceFile(file[0], []byte(file[1]+"\n"), 0o600); err != nil {
			return fmt.Errorf("write the position: %w", err)
		}
	}
	return nil
}

func auditHash(line []byte) string { return chain.Hash(sha256.Sum256(line)).String() }

func (c *auditCursor) advance(line []byte, r *audit.Record) {
	c.after[r.Chain.Log], c.hashes[r.Chain.Log] = r.Chain.Seq, auditHash(line)
}

// continuedBy reports false if a record comes right after the cursor and names another predecessor.
func (c *auditCursor) continuedBy(r *audit.Record) bool {
	hash := c.hashes[r.Chain.Log]
	return hash == "" || r.Chain.Seq != c.after[r.Chain.Log]+1 || r.Chain.Prev == hash
}

// rewind goes back to the oldest record of a log, because the cursor does not know where the two histories part.
func (c *auditCursor) rewind(log string) {
	fmt.Fprintf(output.Stderr, "sluice: %s record %d has changed or disappeared since it was read: the cluster was restored, rolled back or recovered, or is a different cluster. Reading %s again from the oldest record\n",
		log, c.after[log], log)
	delete(c.after, log)
	delete(c.hashes, log)
}

// check rewinds the logs that no longer have the record at the cursor. only is the name of one log, or empty for all.
func (c *auditCursor) check(ctx context.Context, cl *client.Client, only string) error {
	for _, log := range slices.Sorted(maps.Keys(c.after)) {
		if c.after[log] == 0 || only != "" && only != log {
			continue
		}
		if diverged, err := c.diverged(ctx, cl, log); err != nil {
			return err
		} else if diverged {
			c.rewind(log)
		}
	}
	return nil
}

func (c *auditCursor) diverged(ctx context.Context, cl *client.Client, log string) (bool, error) {
	seq := c.after[log]
	line, r, err := firstAuditRecord(ctx, cl, log, seq-1)
	switch {
	case errors.Is(err, v1.ErrConflict): // the log is shorter
		return true, nil
	case err != nil:
		return false, err
	case r == nil: // the log is shorter, or all its records have expired
		_, r, err = firstAuditRecord(ctx, cl, log, 0)
		return r != nil && r.Chain.Seq < seq, err
	case r.Chain.Seq > seq: // the record has expired
		return false, nil
	case c.hashes[log] != "":
		return auditHash(line) != c.hashes[log], nil
	}
	// Without a hash: a record that is newer than the position file is not the one that was read.
	if at, err := time.Parse(time.RFC3339Nano, r.Time); err == nil && at.After(c.saved) {
		return true, nil
	}
	c.hashes[log] = auditHash(line)
	return false, nil
}

// firstAuditRecord returns the first record of a log after a number; nil if there is none.
func firstAuditRecord(ctx context.Context, cl *client.Client, log string, after uint64) ([]byte, *audit.Record, error) {
	for line, err := range cl.Audit(ctx, auditlog.Selection{Log: log, After: auditlog.Position{log: after}}) {
		if err != nil {
			return nil, nil, err
		}
		r, err := decodeAuditRecord(line)
		return slices.Clone(line), r, err
	}
	return nil, nil, nil
}

func decodeAuditRecord(line []byte) (*audit.Record, error) {
	var r audit.Record
	if err := json.Unmarshal(line, &r); err != nil || r.Chain == nil {
		return nil, fmt.Errorf("the node returned an invalid audit record: %.100q", line)
	}
	return &r, nil
}
