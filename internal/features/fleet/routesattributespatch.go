package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// patchAttempts bounds the retries while other writers, such as the device, change the attributes.
const patchAttempts = 10

func (s *routes) patchAttributesRoute() {
	patch := &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeString, Nullable: true}}
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "patch-attributes", Method: http.MethodPatch, Path: "/api/v1/devices/{id}/attributes",
		Summary:     "Change some attributes of a device, and keep the others",
		Description: "A JSON merge patch: a string sets an attribute, and null removes it. An unknown device is created.",
		Parameters:  []*huma.Param{httpapi.PathParam("id", "device")},
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: patch}}},
		Responses: map[string]*huma.Response{
			"200": {Description: "All attributes", Content: map[string]*huma.MediaType{"application/json": {Schema: attributesSchema()}}},
		},
	}, s.patchAttributes)
}

func (s *routes) patchAttributes(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	id := p.PathDevice()
	if err := p.Err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, attributesBodyBytesMax+1))
	if err != nil {
		return s.BodyError(err)
	}
	var patch map[string]*string
	if json.Unmarshal(body, &patch) != nil || patch == nil {
		return httpapi.Invalidf(`request body is not a JSON object of strings and nulls, of at most %d bytes: send {"key":"value"}`, attributesBodyBytesMax)
	}
	ctx, cancel := context.WithTimeout(r.Context(), AttributesTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		put, err := s.patched(ctx, id, patch)
		if err != nil {
			return err
		}
		if err := s.confinePut(ctx, httpapi.GroupScopeOf(ctx), &put); err != nil {
			return err
		}
		warnings, failed := s.reviewLeftGroups(ctx, &put)
		revision, _, err := s.service.PutAttributes(ctx, put)
		if errors.Is(err, v1.ErrPrecondition) && attempt < patchAttempts {
			continue
		}
		if err != nil {
			return putProblem(err, id)
		}
		httpapi.SendWarnings(ctx, warnings, failed)
		writeAttributes(w, http.StatusOK, revision, put.Attributes)
		return nil
	}
}

// patched returns a PUT that succeeds only while the attributes are those that it has read.
func (s *routes) patched(ctx context.Context, id string, patch map[string]*string) (AttributesPut, error) {
	put := AttributesPut{Device: id, Attributes: map[string]string{}}
	switch old, err := s.service.Attributes(ctx, id); {
	case errors.Is(err, v1.ErrNotFound):
		put.NoneMatch = httpapi.EntityTags{Given: true, Any: true}
	case err != nil:
		return put, err
	default:
		put.Match = httpapi.EntityTags{Given: true, Revisions: []uint64{old.Revision}}
		maps.Copy(put.Attributes, old.Attributes)
	}
	for key, value := range patch {
		if value == nil {
			delete(put.Attributes, key)
		} else {
			put.Attributes[key] = *value
		}
	}
	return put, nil
}
