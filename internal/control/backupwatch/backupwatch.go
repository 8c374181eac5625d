package backupwatch

import (
	"encoding/json"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// Name is the kind and the name of the document.
const Name = "latest-backup"

// Report describes the latest complete backup.
type Report struct {
	Cluster string        `json:"cluster"`
	Time    time.Time     `json:"time"`
	MaxAge  time.Duration `json:"max_age_ns"`
}

// Text returns the document. It is empty, which removes it, if no further backup is expected.
func (r Report) Text() string {
	if r.MaxAge <= 0 {
		return ""
	}
	b, _ := json.Marshal(r) // the time is a current one
	return string(b)
}

// Kind describes the document.
func Kind() settings.Kind {
	return settings.Kind{Name: Name, Max: 1, BytesMax: 512, Check: func(texts map[string]string, name string) error {
		return json.Unmarshal([]byte(texts[name]), new(Report))
	}}
}

// Alarms returns an alarm if the backup in a document is too old.
func Alarms(text, cluster string, now time.Time) []alarm.Alarm {
	var r Report
	if json.Unmarshal([]byte(text), &r) != nil || r.Cluster != cluster || now.Sub(r.Time) <= r.MaxAge {
		return nil
	}
	return []alarm.Alarm{alarm.Newf(alarm.BackupOverdue, "", "no complete backup has been reported since %s, although one is expected within %s",
		r.Time.UTC().Format(time.RFC3339), duration.Format(r.MaxAge))}
}
