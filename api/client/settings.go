package client

import (
	"context"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const settingsPath = "/api/v1/settings"

// SettingKinds lists the kinds of settings that can be applied and exported.
func (c *Client) SettingKinds(ctx context.Context) ([]v1.SettingKind, error) {
	list, err := get[v1.SettingKindList](ctx, c, settingsPath, nil)
	return list.Kinds, err
}

// Settings exports the settings of a kind, with references in place of secrets.
func (c *Client) Settings(ctx context.Context, kind string) ([]v1.Setting, error) {
	list, err := get[v1.SettingList](ctx, c, settingsPath+"/"+url.PathEscape(kind), nil)
	return list.Settings, err
}

// Apply changes settings together, and waits until large groups have their members. After v1.ErrInvalid, nothing has changed.
func (c *Client) Apply(ctx context.Context, req v1.ApplyRequest) (v1.ApplyResult, error) {
	result, err := sendRepeatable[v1.ApplyResult](ctx, c, http.MethodPost, settingsPath, req)
	for err == nil && result.Pending {
		var next v1.ApplyResult
		next, err = sendRepeatable[v1.ApplyResult](ctx, c, http.MethodPost, settingsPath, req)
		result.Committed, result.Pending = result.Committed || next.Committed, next.Pending
	}
	return result, err
}

// Plan is a dry run of Apply for callers who may only read. It compares secrets only for callers who may change them.
func (c *Client) Plan(ctx context.Context, req v1.ApplyRequest) (v1.ApplyResult, error) {
	req.DryRun = true
	return sendRepeatable[v1.ApplyResult](ctx, c, http.MethodPost, settingsPath+"/plan", req)
}

// WithWarnings returns a client that passes the consequences of changing a single setting to warn. It shares the connections of c.
func (c *Client) WithWarnings(warn func(text string)) *Client {
	next := *c
	next.warn = &warn
	return &next
}

func (c *Client) passWarnings(header http.Header) {
	for _, value := range header.Values(v1.WarningHeader) {
		if text, err := url.PathUnescape(value); err == nil && c.warn != nil {
			(*c.warn)(text)
		}
	}
}

// putText stores a YAML document.
func (c *Client) putText(ctx context.Context, path string, text []byte) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPut, path: path, body: text, header: http.Header{"Content-Type": {"application/yaml"}}})
	return err
}
