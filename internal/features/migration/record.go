package migration

import (
	"encoding/json"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
)

// Kind is the kind of settings, and the name of its only document. Backups omit it.
const Kind = "migration"

// record is the state of the latest migration.
type record struct {
	Phase   v1.MigrationPhase `json:"phase"`
	Target  string            `json:"target"`           // in the words of meta.SetStore
	Sealed  []byte            `json:"sealed,omitempty"` // the encrypted URL, for nodes without store.database
	Started time.Time         `json:"started"`
	// DistinctBefore is postgres.Transfer.DistinctBefore. It precedes every deletion that the database may not have followed.
	DistinctBefore int64 `json:"distinct_before"`
	Confirmed      bool  `json:"confirmed,omitempty"`

	Verified *v1.MigrationCheck `json:"verified,omitempty"`
	Totals   v1.MigrationTotals `json:"totals,omitzero"` // at the switch
	Failure  string             `json:"failure,omitempty"`

	version uint64 // of the document
}

func recordOf(st *meta.State) record {
	docs := st.Settings[Kind]
	r := record{Phase: v1.MigrationNone, version: docs.Version}
	if text := docs.Texts[Kind]; text != "" {
		if err := json.Unmarshal([]byte(text), &r); err != nil {
			r.Phase, r.Failure = v1.MigrationFailed, "its state is unreadable: "+err.Error()
		}
	}
	return r
}

// command stores the record unless the document has changed since it was read.
func (r *record) command() meta.SetDocument {
	text, _ := json.Marshal(r) // plain values
	return meta.SetDocument{Kind: Kind, Expect: r.version, Name: Kind, Text: string(text)}
}

// copies reports whether the migration is under way and the files are still the cluster's store.
func (r *record) copies() bool {
	return r.Phase == v1.MigrationCopying || r.Phase == v1.MigrationVerifying || r.Phase == v1.MigrationSwitching
}

// switched reports whether the database has become the cluster's store.
func (r *record) switched() bool {
	return r.Phase == v1.MigrationRestarting || r.Phase == v1.MigrationDone
}
