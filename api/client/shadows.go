package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// ShadowID names a shadow.
type ShadowID struct {
	Device string
	Name   string // "" is the classic one
}

func (id ShadowID) path() string {
	path := "/api/v1/devices/" + url.PathEscape(id.Device) + "/shadow"
	if id.Name != "" {
		path += "s/" + url.PathEscape(id.Name)
	}
	return path
}

// Shadow is a shadow, or what an update or a deletion has made of it.
type Shadow struct {
	State     json.RawMessage `json:"state,omitempty"` // desired, reported and delta, as far as they are there
	Metadata  json.RawMessage `json:"metadata,omitempty"`
	Version   uint64          `json:"version"`
	Timestamp int64           `json:"timestamp"` // seconds
}

// Shadow reads one, never stale; v1.ErrNotFound if there is none. With writers its metadata says who has written each field.
func (c *Client) Shadow(ctx context.Context, id ShadowID, writers bool) (Shadow, error) {
	var query url.Values
	if writers {
		query = url.Values{"writers": {"true"}}
	}
	return get[Shadow](ctx, c, id.path(), query)
}

// UpdateShadow sends a request such as {"state":{"desired":{"on":true}}}. If version is not nil, it has an effect only at that one,
// 0 being no shadow, and is v1.ErrPrecondition otherwise. It may be sent several times and has one effect all the same; after
// an v1.ErrUnavailable it may have had it.
func (c *Client) UpdateShadow(ctx context.Context, id ShadowID, request []byte, version *uint64) (Shadow, error) {
	return ask[Shadow](ctx, c, &call{method: http.MethodPost, path: id.path(), body: request, header: shadowHeader(version)})
}

// DeleteShadow deletes one, with a version and repeats as in UpdateShadow.
func (c *Client) DeleteShadow(ctx context.Context, id ShadowID, version *uint64) (Shadow, error) {
	return ask[Shadow](ctx, c, &call{method: http.MethodDelete, path: id.path(), header: shadowHeader(version)})
}

func shadowHeader(version *uint64) http.Header {
	h := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {rand.Text()}}
	if version != nil {
		h.Set("If-Match", `"`+strconv.FormatUint(*version, 10)+`"`)
	}
	return h
}

// Shadows lists the names of the named shadows of a device.
func (c *Client) Shadows(ctx context.Context, device string) ([]string, error) {
	list, err := get[v1.ShadowList](ctx, c, ShadowID{Device: device}.path()+"s", nil)
	return list.Shadows, err
}
