package sites

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	// recordShadow is the named shadow of a site that holds its record.
	recordShadow = "edge-status"
	// recordBytesMax exceeds the longest clipped status after escaping.
	recordBytesMax = 1 << 20
)

// record is the durable state of a site. Times are in microseconds.
type record struct {
	Created   int64            `json:"created"` // as in Site
	Status    edgeproto.Status `json:"status"`
	Address   string           `json:"address"`
	Heard     int64            `json:"heard"` // 0 if the agent has never connected
	Instances []string         `json:"instances"`
	Alerts    map[string]alert `json:"alerts,omitempty"` // by cause

	Trust string `json:"trust,omitempty"` // the digest of the CAs that the agent was last sent during a rotation

	Checkpoints []checkpoint `json:"checkpoints,omitempty"` // oldest first

	version uint64 // of the shadow
}

// alert is written before its finding is posted, so that every node derives the same finding from it.
type alert struct {
	Opened int64  `json:"opened"`
	Raised int64  `json:"raised"` // most recently
	Detail string `json:"detail"`
}

func (r *record) raise(cause string, now int64, detail string) {
	if r.Alerts == nil {
		r.Alerts = map[string]alert{}
	}
	r.Alerts[cause] = alert{cmp.Or(r.Alerts[cause].Opened, now), now, detail}
}

// observe adds the progress of a connection since the record was written.
func (r *record) observe(p presence) {
	if p.Heard > r.Heard {
		r.Heard, r.Status.Backlog = p.Heard, p.Backlog
	}
}

// records stores the record of each site.
type records interface {
	// read returns an empty record if the site has none.
	read(ctx context.Context, id string, created int64) (record, error)
	// update is atomic and durable. It may call edit several times.
	update(ctx context.Context, id string, created int64, edit func(*record)) (record, error)
}

type shadowRecords struct{ shadows *shadowstate.Service }

// newRecords has its own shadow service, because the operator's size limit and history do not apply to records.
func newRecords(shards shadowstate.Shards, count func() uint32) shadowRecords {
	return shadowRecords{shadowstate.NewService(nil, shadowstate.Config{BytesMax: recordBytesMax}, shadowstate.Deps{Shards: shards, Count: count, NoRoom: func() string { return "" }})}
}

// recordDocument has the record as one string, which an update replaces instead of merging.
type recordDocument struct {
	State struct {
		Reported struct {
			Record string `json:"record"`
		} `json:"reported"`
	} `json:"state"`
}

func hasStatus(err error, code int) bool {
	var rejected *shadowstate.Error
	return errors.As(err, &rejected) && rejected.Code == code
}

func (s shadowRecords) read(ctx context.Context, id string, created int64) (rec record, err error) {
	answer, err := s.shadows.Read(ctx, shadowstate.ID{Thing: id, Name: recordShadow}, false)
	if err != nil && !hasStatus(err, http.StatusNotFound) {
		return rec, fmt.Errorf("read the state of site %s: %w", id, err)
	}
	var doc recordDocument
	if json.Unmarshal(answer.Document, &doc) != nil || json.Unmarshal([]byte(doc.State.Reported.Record), &rec) != nil || rec.Created != created {
		rec = record{Created: created} // missing, edited by an operator, or left by a deleted site
	}
	rec.version = answer.Version
	return rec, nil
}

func (s shadowRecords) update(ctx context.Context, id string, created int64, edit func(*record)) (record, error) {
	for {
		rec, err := s.read(ctx, id, created)
		if err != nil {
			return rec, err
		}
		edit(&rec)
		var doc recordDocument
		text, _ := json.Marshal(rec) // strings and integers
		doc.State.Reported.Record = string(text)
		call := &shadowstate.Call{Operation: shadowstate.Update, ID: shadowstate.ID{Thing: id, Name: recordShadow}, Writer: "cluster"}
		call.Payload, _ = json.Marshal(doc) // one string
		if rec.version > 0 {
			call.Version = &rec.version
		}
		if answer, err := s.shadows.Do(ctx, call); !hasStatus(err, http.StatusConflict) {
			rec.version = answer.Version
			return rec, err
		}
	}
}
