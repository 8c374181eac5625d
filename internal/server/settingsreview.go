package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// previewTimeout bounds the delay of a change whose review needs an unavailable shard.
	previewTimeout = 5 * time.Second
	// warningBytesMax keeps the headers of a response within the 4 KiB that proxies allow by default.
	warningBytesMax = 3000
)

// reviewed makes a change to one setting, adds its consequences to the response and its previous value to the audit log.
// A nil spec stands for a deletion, and an empty kind for something that is no setting.
func (s *Server) reviewed(ctx context.Context, kind, name string, spec any, change func() error) error {
	review := s.backend.Settings
	if review == nil || kind == "" {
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
		infoOf(ctx).entry.Detail(map[string]string{"previous": string(c.Before)})
	}
	if spec == nil {
		if err := review.Disown(ctx, id); err != nil {
			result.Warnings = append(result.Warnings, fmt.Sprintf("%s %s is deleted, but its owner is still recorded: %v", kind, name, err))
		}
	}
	sendWarnings(ctx, result.Warnings, failed)
	return nil
}

// auditPrevious records the only setting of a kind whose route has a review of its own.
func (s *Server) auditPrevious(ctx context.Context, kind string) {
	if s.backend.Settings == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	if list, _ := s.backend.Settings.Export(limited, kind); len(list) == 1 { // without a quorum, the change fails too
		infoOf(ctx).entry.Detail(map[string]string{"previous": string(list[0].Spec)})
	}
}

func preview(ctx context.Context, review Settings, id v1.SettingID, spec any) (v1.ApplyResult, error) {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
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

// regroup is Fleet.Regroup with warnings.
func (s *Server) regroup(ctx context.Context, group string, ids []string, member bool) (v1.FleetChange, error) {
	var warnings []string
	var failed error
	if review := s.backend.Settings; review != nil {
		limited, cancel := context.WithTimeout(ctx, previewTimeout)
		defer cancel()
		warnings, failed = review.PreviewMembers(limited, group, ids, member)
	}
	change, err := s.backend.Fleet.Regroup(ctx, group, ids, member)
	if err == nil {
		sendWarnings(ctx, warnings, failed)
	}
	return change, err
}

// reviewLeftGroups returns the warnings for the groups, rules, receivers and access that a device loses when its attributes are replaced.
func (s *Server) reviewLeftGroups(ctx context.Context, put *AttributesPut) (warnings []string, _ error) {
	if s.backend.Settings == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	old, err := s.backend.Attributes.Attributes(ctx, put.Device)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	}
	_, stated := put.Attributes[telemetry.FleetGroup]
	if groups := old.Attributes[telemetry.FleetGroup]; groups != "" && !stated {
		warnings = append(warnings, fmt.Sprintf("the device has left the groups %s, and so their rules, policies and retention: "+
			"PUT replaces all attributes, so include %s to keep them, or use PATCH", groups, telemetry.FleetGroup))
	}
	if err == nil {
		warnings = append(warnings, s.backend.Settings.PreviewAttributes(ctx, put.Device, old.Attributes, put.Attributes)...)
	}
	return warnings, err
}

// sendWarnings uses headers, because most of these routes respond without a body.
func sendWarnings(ctx context.Context, warnings []string, failed error) {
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
