package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	// PreviewTimeout bounds the delay of a change whose review needs an unavailable shard.
	PreviewTimeout = 5 * time.Second
	// warningBytesMax keeps the headers of a response within the 4 KiB that proxies allow by default.
	warningBytesMax = 3000
)

// Reviewer judges changes of settings.
type Reviewer interface {
	// Preview returns the effects of a request without making it.
	Preview(context.Context, *v1.ApplyRequest) (v1.ApplyResult, error)
	// Export returns the stored settings of a kind.
	Export(ctx context.Context, kind string) ([]v1.Setting, error)
	// Disown removes the owner of a deleted setting.
	Disown(context.Context, v1.SettingID) error
	// SecretFields returns the names of the fields that hold secrets.
	SecretFields() []string
}

// Reviewed makes a change to one setting, adds its consequences to the response and its previous value to the audit log.
// A nil spec stands for a deletion, and an empty kind for something that is no setting.
func (s *Server) Reviewed(ctx context.Context, kind, name string, spec any, change func() error) error {
	review := s.deps.Settings
	if kind == "" {
		return change()
	}
	id := v1.SettingID{Kind: kind, Name: name}
	result, failed := preview(ctx, review, id, spec)
	if err := s.checkEmptySelector(ctx, result.Effects); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	for _, c := range result.Changes {
		AuditDetails(ctx, map[string]string{"previous": string(c.Before)})
	}
	if spec == nil {
		if err := review.Disown(ctx, id); err != nil {
			result.Warnings = append(result.Warnings, fmt.Sprintf("%s %s is deleted, but its owner is still recorded: %v", kind, name, err))
		}
	}
	SendWarnings(ctx, result.Warnings, failed)
	return nil
}

// AuditPrevious records the only setting of a kind whose route has a review of its own.
func (s *Server) AuditPrevious(ctx context.Context, kind string) {
	limited, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	if list, _ := s.deps.Settings.Export(limited, kind); len(list) == 1 { // without a quorum, the change fails too
		AuditDetails(ctx, map[string]string{"previous": string(list[0].Spec)})
	}
}

func preview(ctx context.Context, review Reviewer, id v1.SettingID, spec any) (v1.ApplyResult, error) {
	ctx, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	if spec == nil {
		return review.Preview(ctx, &v1.ApplyRequest{Delete: []v1.SettingID{id}})
	}
	text, err := json.Marshal(spec)
	if err != nil {
		return v1.ApplyResult{}, err
	}
	return review.Preview(ctx, &v1.ApplyRequest{Settings: []v1.Setting{{SettingID: id, Spec: text}}})
}

// SendWarnings uses headers, because most of these routes respond without a body.
func SendWarnings(ctx context.Context, warnings []string, failed error) {
	if failed != nil && !errors.Is(failed, v1.ErrInvalid) { // earlier routes accept forms that apply does not
		warnings = append(warnings, "the effects of this change could not be reviewed: "+failed.Error())
	}
	header := infoOf(ctx).res.Header()
	room := warningBytesMax
	for i, text := range warnings {
		value := strings.ReplaceAll(url.PathEscape(text), "%20", " ")
		room -= len(v1.WarningHeader) + len(value)
		if room < 0 {
			header.Add(v1.WarningHeader, fmt.Sprintf("%d further warnings are omitted", len(warnings)-i))
			return
		}
		header.Add(v1.WarningHeader, value)
	}
}
