package cleanup

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// Kind names the kind of setting and its only document.
const Kind = "cleanup"

// Setting is the document. Each field is a duration such as 30d, and "" turns it off.
type Setting struct {
	WaitingExecutions string `json:"waiting_executions,omitempty"`
	SilentDevices     string `json:"silent_devices,omitempty"`
	ExpiredTokens     string `json:"expired_tokens,omitempty"`
}

// Limits are the durations of a Setting; 0 is off.
type Limits struct{ WaitingExecutions, SilentDevices, ExpiredTokens time.Duration }

// Limits validates the setting.
func (s Setting) Limits() (l Limits, err error) {
	if l.WaitingExecutions, err = parseLimit("waiting_executions", s.WaitingExecutions); err != nil {
		return Limits{}, err
	}
	if l.SilentDevices, err = parseLimit("silent_devices", s.SilentDevices); err != nil {
		return Limits{}, err
	}
	if l.ExpiredTokens, err = parseLimit("expired_tokens", s.ExpiredTokens); err != nil {
		return Limits{}, err
	}
	return l, nil
}

func parseLimit(field, text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	limit, err := duration.Parse(text)
	if err != nil || limit < time.Minute {
		return 0, fmt.Errorf("invalid %s %.80q: use a duration of at least 1m, such as 30d, or omit it", field, text)
	}
	return limit, nil
}

// Parse accepts "" as the zero value.
func Parse(text string) (s Setting, _ error) {
	if text == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return Setting{}, fmt.Errorf("parse the cleanup setting: %w", err)
	}
	_, err := s.Limits()
	return s, err
}

// SettingsKind describes the document, which is read on demand.
func SettingsKind() settings.Kind {
	return settings.Kind{Name: Kind, Max: 1, BytesMax: 1 << 10, Check: func(texts map[string]string, name string) error {
		_, err := Parse(texts[name])
		return err
	}}
}
