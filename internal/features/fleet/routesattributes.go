package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"
	"github.com/zeebo/xxh3"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// attributesBodyBytesMax bounds a PUT of attributes: 16 KiB of keys and values
// with every byte escaped, and room for white space.
const attributesBodyBytesMax = 128 << 10

// AttributesTimeout is how long a read or a PUT looks for a leader that answers,
// several times what an election takes.
const AttributesTimeout = 5 * time.Second

// AttributesPut is one PUT.
type AttributesPut struct {
	Device     string
	Key        [16]byte // equal ones have one effect; zero is unlike any other
	Match      httpapi.EntityTags
	NoneMatch  httpapi.EntityTags
	Attributes map[string]string
}

func (s *routes) attributeRoutes() {
	header := func(name, doc string) *huma.Param {
		return &huma.Param{Name: name, In: "header", Description: doc, Schema: httpapi.StringSchema()}
	}
	etag := map[string]*huma.Param{"ETag": {Description: "strong entity tag; changes whenever the attributes change, including through telemetry metadata", Schema: httpapi.StringSchema()}}
	answer := func(description string) *huma.Response {
		return &huma.Response{Description: description, Headers: etag, Content: map[string]*huma.MediaType{"application/json": {Schema: attributesSchema()}}}
	}
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "attributes", Method: http.MethodGet, Path: "/api/v1/devices/{id}/attributes", Summary: "Get a device's attributes (linearizable read)",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device"), header("If-None-Match", "return 304 if the attributes still have this entity tag")},
		Responses:  map[string]*huma.Response{"200": answer("An object with string values"), "304": {Description: "Unchanged", Headers: etag}},
	}, s.getAttributes)
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "put-attributes", Method: http.MethodPut, Path: "/api/v1/devices/{id}/attributes", Summary: "Replace all attributes of a device, optionally with a precondition",
		Description: "Linearizable compare-and-set. With If-Match, the update succeeds only if the attributes still have that entity tag; with If-None-Match: *, only if the device does not exist. Otherwise the response is 412 and nothing changes. Without a precondition, the last PUT wins. An unknown device is created (201). Every successful PUT returns a new entity tag. A 503 response states whether the outcome is unknown; retrying with the same Idempotency-Key returns the original result.",
		Parameters: []*huma.Param{
			httpapi.PathParam("id", "device"), header("If-Match", "entity tags, or * to require an existing device"), header("If-None-Match", "* to require a new device, or entity tags"),
			header("Idempotency-Key", "deduplicates retries within the last 4,096 PUT requests to the device's shard"),
		},
		RequestBody: &huma.RequestBody{Required: true, Description: "an object with string values: at most 256 attributes and 16 KiB in total", Content: map[string]*huma.MediaType{"application/json": {Schema: attributesSchema()}}},
		Responses:   map[string]*huma.Response{"200": answer("Replaced"), "201": answer("Device created with these attributes")},
	}, s.putAttributes)
	s.patchAttributesRoute()
}

func attributesSchema() *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: httpapi.StringSchema(), Examples: []any{map[string]string{"firmware": "1.2.3", "site": "hall-4"}}}
}

func (s *routes) getAttributes(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	id := p.PathDevice()
	known := p.EntityTags(r.Header, "If-None-Match", false)
	if err := p.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), AttributesTimeout)
	defer cancel()
	a, err := s.service.Attributes(ctx, id)
	if err != nil {
		return err
	}
	if known.Given && (known.Any || slices.Contains(known.Revisions, a.Revision)) {
		w.Header().Set("ETag", httpapi.EntityTag(a.Revision))
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	writeAttributes(w, http.StatusOK, a.Revision, a.Attributes)
	return nil
}

func (s *routes) putAttributes(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	put := AttributesPut{Device: p.PathDevice(), Match: p.EntityTags(r.Header, "If-Match", true), NoneMatch: p.EntityTags(r.Header, "If-None-Match", false)}
	if err := p.Err(); err != nil {
		return err
	}
	key, err := httpingest.IdempotencyKey(r.Header)
	if err != nil {
		return err
	}
	if lines, err := httpingest.BodyIsLines(r.Header); err != nil || lines {
		return httpapi.Problemf(http.StatusUnsupportedMediaType, "unsupported Content-Type %q: use application/json", r.Header.Get("Content-Type"))
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, attributesBodyBytesMax+1))
	if err != nil {
		return s.BodyError(err)
	}
	if put.Attributes, err = parseAttributes(body); err != nil {
		return err
	}
	if key != "" {
		put.Key = putKey(key, r, body)
	}
	ctx, cancel := context.WithTimeout(r.Context(), AttributesTimeout)
	defer cancel()
	if err := s.confinePut(ctx, httpapi.GroupScopeOf(ctx), &put); err != nil {
		return err
	}
	warnings, failed := s.reviewLeftGroups(ctx, &put)
	revision, created, err := s.service.PutAttributes(ctx, put)
	if err != nil {
		return putProblem(err, put.Device)
	}
	httpapi.SendWarnings(ctx, warnings, failed)
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	writeAttributes(w, status, revision, put.Attributes)
	return nil
}

func writeAttributes(w http.ResponseWriter, status int, revision uint64, attributes map[string]string) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", httpapi.EntityTag(revision))
	w.WriteHeader(status)
	if attributes == nil {
		attributes = map[string]string{}
	}
	_ = httpapi.MarshalBody(w, attributes) // the client is gone if this fails
}

// putProblem keeps the words of the backend where they are all that helps.
func putProblem(err error, device string) error {
	switch {
	case errors.Is(err, v1.ErrPrecondition):
		return httpapi.Problemf(http.StatusPreconditionFailed, "%v: GET /api/v1/devices/%s/attributes and retry with the returned ETag", err, device)
	case errors.Is(err, v1.ErrInvalid):
		return httpapi.Problemf(http.StatusUnprocessableEntity, "%v", err)
	}
	return err
}

// putKey tells one PUT from another. A key that is used again for a different
// request is a different PUT.
func putKey(key string, r *http.Request, body []byte) [16]byte {
	h := xxh3.New()
	for _, part := range []string{key, r.URL.Path, strings.Join(r.Header.Values("If-Match"), ","), strings.Join(r.Header.Values("If-None-Match"), ","), string(body)} {
		_, _ = fmt.Fprintf(h, "%d:%s", len(part), part) // a hash takes everything
	}
	return h.Sum128().Bytes()
}

// parseAttributes reads an object of texts.
func parseAttributes(body []byte) (map[string]string, error) {
	switch {
	case len(body) > attributesBodyBytesMax:
		return nil, httpapi.Problemf(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes: a device can have at most %d bytes of attributes", attributesBodyBytesMax, telemetry.AttributeBytesMax)
	case !utf8.Valid(body):
		return nil, httpapi.Invalidf("request body is not valid UTF-8: encode it as UTF-8")
	}
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(body, &raw); err != nil || raw == nil {
		return nil, httpapi.Invalidf(`request body is not a JSON object: send the attributes as {"key":"value"}, or {} for none`)
	}
	out := make(map[string]string, len(raw))
	for _, k := range slices.Sorted(maps.Keys(raw)) {
		var text *string
		if err := json.Unmarshal(raw[k], &text); err != nil || text == nil {
			return nil, httpapi.Problemf(http.StatusUnprocessableEntity, "attribute %q is not a string: quote numbers and booleans, and omit null values", k)
		}
		out[k] = *text
	}
	return out, nil
}

// reviewLeftGroups returns the warnings for the groups, rules, receivers and access that a device loses when its attributes are replaced.
func (s *routes) reviewLeftGroups(ctx context.Context, put *AttributesPut) (warnings []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, httpapi.PreviewTimeout)
	defer cancel()
	old, err := s.service.Attributes(ctx, put.Device)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	}
	_, stated := put.Attributes[telemetry.FleetGroup]
	if groups := old.Attributes[telemetry.FleetGroup]; groups != "" && !stated {
		warnings = append(warnings, fmt.Sprintf("the device has left the groups %s, and so their rules, policies and retention: "+
			"PUT replaces all attributes, so include %s to keep them, or use PATCH", groups, telemetry.FleetGroup))
	}
	if err == nil {
		warnings = append(warnings, s.review.PreviewAttributes(ctx, put.Device, old.Attributes, put.Attributes)...)
	}
	return warnings, err
}
