package server

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Models manages trained models. Its methods return ErrNotFound for an unknown model or version, and are harmless to repeat.
type Models interface {
	// List returns all models, sorted by name.
	List(context.Context) ([]v1.Model, error)
	Model(ctx context.Context, name string) (v1.Model, error)
	// Add stores a file as the next version, or returns the latest version if that is the same.
	Add(ctx context.Context, name string, file []byte, spec v1.ModelSpec, note string) (v1.ModelVersion, error)
	File(ctx context.Context, name string, version int) ([]byte, error)
	// Assign applies to all readings that are acknowledged after it returns.
	Assign(ctx context.Context, name string, to v1.ModelTargets) (v1.ModelAssignments, error)
	Unassign(ctx context.Context, name string, from v1.ModelTargets) (v1.ModelAssignments, error)
	// Delete removes a version, or all if version is 0. It returns ErrConflict while one of them is assigned.
	Delete(ctx context.Context, name string, version int) error
}

const (
	modelsPath       = "/api/v1/models"
	modelPath        = modelsPath + "/{name}"
	modelVersionPath = modelPath + "/versions/{version}"
)

func modelParams(more ...*huma.Param) []*huma.Param {
	return append([]*huma.Param{pathParam("name", "model name")}, more...)
}

func (p *params) modelVersion() (int, error) {
	version, err := strconv.Atoi(p.path("version"))
	if err != nil || version < 1 {
		return 0, invalid("invalid version %.40q: use a number from 1", p.path("version"))
	}
	return version, nil
}

func (s *Server) modelRoutes(mux *http.ServeMux) {
	models := s.backend.Models
	if models == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "models", Method: http.MethodGet, Path: modelsPath, Summary: "List trained models with versions, assignments and status", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (v1.ModelList, error) {
		list, err := models.List(ctx)
		return v1.ModelList{Models: notNil(list)}, err
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "model", Method: http.MethodGet, Path: modelPath, Summary: "Get a model", Parameters: modelParams(), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.Model, error) { return models.Model(ctx, p.path("name")) })
	s.act(rbac.Operator, huma.Operation{
		OperationID: "delete-model", Method: http.MethodDelete, Path: modelPath, Summary: "Delete an unassigned model; its outputs remain", Parameters: modelParams(),
	}, func(ctx context.Context, p *params) error { return models.Delete(ctx, p.path("name"), 0) })
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: "assign-model", Method: http.MethodPost, Path: modelPath + "/assign", Summary: "Run a version of a model on groups or devices", Parameters: modelParams(),
	}, func(ctx context.Context, p *params, to *v1.ModelTargets) (v1.ModelAssignments, error) {
		return models.Assign(ctx, p.path("name"), *to)
	})
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: "unassign-model", Method: http.MethodPost, Path: modelPath + "/unassign", Summary: "Stop running a model on groups or devices", Parameters: modelParams(),
	}, func(ctx context.Context, p *params, from *v1.ModelTargets) (v1.ModelAssignments, error) {
		return models.Unassign(ctx, p.path("name"), *from)
	})
	s.modelVersionRoutes(mux)
}

func (s *Server) modelVersionRoutes(mux *http.ServeMux) {
	file := map[string]*huma.MediaType{octets: {}}
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "add-model", Method: http.MethodPost, Path: modelPath + "/versions", Summary: "Upload an ONNX model or a trained detector as the next version",
		Parameters: modelParams(
			queryParam("features", "comma-separated features, one for each input column; default: from the file", stringSchema()),
			queryParam("outputs", "comma-separated names, one for each output column; default: from the file", stringSchema()),
			queryParam("missing", "value of a sensor that is absent from a row: hold (its latest one) or nan", stringSchema()),
			queryParam("note", "description of the version", stringSchema())),
		RequestBody: &huma.RequestBody{Required: true, Content: file},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.ModelVersion](s, "Stored durably; survives the loss of a zone")},
	}, s.addModel)
	s.plain(mux, rbac.Viewer, huma.Operation{
		OperationID: "model-file", Method: http.MethodGet, Path: modelVersionPath + "/file", Summary: "Download a version of a model",
		Parameters: modelParams(pathParam("version", "version number")), Responses: map[string]*huma.Response{"200": {Description: "The uploaded file", Content: file}},
	}, s.modelFile)
	s.act(rbac.Operator, huma.Operation{
		OperationID: "delete-model-version", Method: http.MethodDelete, Path: modelVersionPath, Summary: "Delete an unassigned version of a model",
		Parameters: modelParams(pathParam("version", "version number")),
	}, func(ctx context.Context, p *params) error {
		version, err := p.modelVersion()
		if err != nil {
			return err
		}
		return s.backend.Models.Delete(ctx, p.path("name"), version)
	})
}

func (s *Server) addModel(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	tooLarge := newProblem(http.StatusRequestEntityTooLarge, "the model exceeds %d MiB: use fewer or shallower trees", v1.ModelBytesMax>>20)
	if r.ContentLength > v1.ModelBytesMax {
		return tooLarge
	}
	release, err := s.acquireRead(r.Context()) // bounds the files in memory
	if err != nil {
		return err
	}
	defer release()
	file, err := io.ReadAll(io.LimitReader(r.Body, v1.ModelBytesMax+1))
	if err != nil {
		return invalid("request body was truncated (%v): send it again", err)
	} else if len(file) > v1.ModelBytesMax {
		return tooLarge
	}
	spec := v1.ModelSpec{Features: scoring.SplitList(p.query.Get("features")), Outputs: scoring.SplitList(p.query.Get("outputs")), Missing: p.query.Get("missing")}
	version, err := s.backend.Models.Add(r.Context(), p.path("name"), file, spec, p.query.Get("note"))
	if err != nil {
		return err
	}
	infoOf(r.Context()).entry.Detail(map[string]string{"version": strconv.Itoa(version.Version), "sha256": version.SHA256})
	w.Header().Set("Content-Type", "application/json")
	return marshalBody(w, version)
}

func (s *Server) modelFile(w http.ResponseWriter, r *http.Request, p *params) error {
	version, err := p.modelVersion()
	if err != nil {
		return err
	} else if err := p.err(); err != nil {
		return err
	}
	release, err := s.acquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	file, err := s.backend.Models.File(r.Context(), p.path("name"), version)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", octets)
	w.Header().Set("Content-Length", strconv.Itoa(len(file)))
	_, _ = w.Write(file) // the client is gone if this fails
	return nil
}

// modelTargetDetails are the fields of an assignment that the audit log records.
func modelTargetDetails(t *v1.ModelTargets) map[string]string {
	return map[string]string{"version": strconv.Itoa(t.Version), "groups": strings.Join(t.Groups, " "), "devices": strings.Join(t.Devices, " "), "all": strconv.FormatBool(t.All)}
}
