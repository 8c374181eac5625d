package client

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const firmwarePath = "/api/v1/firmware"

func artefactPath(model, version string) string {
	return firmwarePath + "/artefacts/" + url.PathEscape(model) + "/" + url.PathEscape(version)
}

// FirmwareKeys lists the keys whose firmware is accepted.
func (c *Client) FirmwareKeys(ctx context.Context) ([]v1.FirmwareKey, error) {
	list, err := get[v1.FirmwareKeyList](ctx, c, firmwarePath+"/keys", nil)
	return list.Keys, err
}

// AddFirmwareKey makes a public key trusted; v1.ErrConflict if another one has the name.
func (c *Client) AddFirmwareKey(ctx context.Context, name string, pem []byte) (v1.FirmwareKey, error) {
	return postJSON[v1.FirmwareKey](ctx, c, firmwarePath+"/keys", v1.FirmwareKey{Name: name, PEM: string(pem)})
}

// RemoveFirmwareKey ends the trust in one.
func (c *Client) RemoveFirmwareKey(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, firmwarePath+"/keys/"+url.PathEscape(name))
}

// FirmwareList returns all artefacts, by model and version.
func (c *Client) FirmwareList(ctx context.Context) ([]v1.FirmwareArtefact, error) {
	list, err := get[v1.FirmwareList](ctx, c, firmwarePath+"/artefacts", nil)
	return list.Artefacts, err
}

// Firmware returns one artefact, with a link to it.
func (c *Client) Firmware(ctx context.Context, model, version string) (v1.FirmwareArtefact, error) {
	return get[v1.FirmwareArtefact](ctx, c, artefactPath(model, version), nil)
}

// UploadFirmware stores an artefact of which the manifest, the signature and perhaps file, stream and document are given. It is
// not repeated, although that would be harmless, and only ctx limits how long the cluster may take to copy it.
func (c *Client) UploadFirmware(ctx context.Context, a v1.Artefact, body io.Reader) (v1.FirmwareArtefact, error) {
	query := url.Values{"sha256": {a.SHA256}, "size": {strconv.FormatInt(a.Size, 10)}, "signature": {base64.StdEncoding.EncodeToString(a.Signature)}}
	for name, value := range map[string]string{"file": a.File, "stream": a.Stream, "document": a.Document} {
		if value != "" {
			query.Set(name, value)
		}
	}
	if t, ok := c.http.Transport.(*http.Transport); ok {
		t = t.Clone()
		t.ResponseHeaderTimeout, t.ExpectContinueTimeout = 0, headerTimeout
		defer t.CloseIdleConnections()
		patient, sender := *c, *c.http
		patient.http, sender.Transport = &sender, t
		c = &patient
	}
	// A refusal comes before the file is sent.
	header := http.Header{"Content-Type": {"application/octet-stream"}, "Expect": {"100-continue"}}
	return ask[v1.FirmwareArtefact](ctx, c, &call{method: http.MethodPut, path: artefactPath(a.Model, a.Version), query: query, header: header, stream: io.NopCloser(body)})
}

// DownloadFirmware returns the file from a byte on. The caller closes it.
func (c *Client) DownloadFirmware(ctx context.Context, model, version string, from int64) (io.ReadCloser, error) {
	header := http.Header{}
	if from > 0 {
		header.Set("Range", "bytes="+strconv.FormatInt(from, 10)+"-")
	}
	res, err := c.do(ctx, &call{method: http.MethodGet, path: artefactPath(model, version) + "/file", header: header})
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}

// DeleteFirmware deletes an artefact; v1.ErrConflict while a rollout needs it.
func (c *Client) DeleteFirmware(ctx context.Context, model, version string) error {
	return c.act(ctx, http.MethodDelete, artefactPath(model, version))
}
