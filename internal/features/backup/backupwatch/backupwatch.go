package backupwatch

import (
	"encoding/json"
	"math"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// Name is the kind and the name of the document.
const Name = "latest-backup"

const (
	// firstWithin is the time in which a cluster with network listeners expects its first backup.
	firstWithin = 24 * time.Hour
	// nextWithin allows for a daily backup that takes an hour longer than the previous one.
	nextWithin = 25 * time.Hour
	// never is stored as an age, so that every release reads it as no expectation.
	never = time.Duration(math.MaxInt64)
)

// Report describes the latest complete backup, or the time since which one is expected.
type Report struct {
	Cluster string        `json:"cluster"`
	Time    time.Time     `json:"time"`
	MaxAge  time.Duration `json:"max_age_ns"`
	// Default is set if no operator has chosen MaxAge.
	Default bool `json:"default,omitempty"`
}

// Text returns the document. A MaxAge of 0 expects no further backup.
func (r Report) Text() string {
	if r.MaxAge <= 0 {
		r.MaxAge = never
	}
	b, _ := json.Marshal(r) // the time is a current one
	return string(b)
}

// parse reports whether a document belongs to a cluster.
func parse(text, cluster string) (r Report, ok bool) {
	err := json.Unmarshal([]byte(text), &r)
	return r, err == nil && r.Cluster == cluster
}

// Expect returns a document that expects a backup within a day, unless the cluster already has one.
func Expect(text, cluster string, now time.Time) string {
	if _, ok := parse(text, cluster); ok {
		return text
	}
	return Report{Cluster: cluster, Time: now, MaxAge: firstWithin, Default: true}.Text()
}

// Renew returns the document after a backup that declares no age. Such a backup satisfies only the default expectation,
// because it must not hide that a scheduled backup has stopped.
func Renew(text, cluster string, now time.Time) string {
	if r, ok := parse(text, cluster); !ok || !r.Default {
		return text
	}
	return Report{Cluster: cluster, Time: now, MaxAge: nextWithin, Default: true}.Text()
}

// Kind describes the document.
func Kind() settings.Kind {
	return settings.Kind{Name: Name, Max: 1, BytesMax: 512, Check: func(texts map[string]string, name string) error {
		return json.Unmarshal([]byte(texts[name]), new(Report))
	}}
}

// Alarms returns an alarm if the backup in a document is too old.
func Alarms(text, cluster string, now time.Time) []alarm.Alarm {
	r, ok := parse(text, cluster)
	if !ok || now.Sub(r.Time) <= r.MaxAge {
		return nil
	}
	return []alarm.Alarm{alarm.Newf(alarm.BackupOverdue, "", "no complete backup has been reported since %s, although one is expected within %s",
		r.Time.UTC().Format(time.RFC3339), duration.Format(r.MaxAge))}
}
