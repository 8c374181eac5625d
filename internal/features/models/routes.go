package models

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
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of models to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.modelRoutes()

	httpapi.AuditFields(server, modelTargetDetails)
}

const (
	modelsPath       = "/api/v1/models"
	modelPath        = modelsPath + "/{name}"
	modelVersionPath = modelPath + "/versions/{version}"
)

func modelParams(more ...*huma.Param) []*huma.Param {
	return append([]*huma.Param{httpapi.PathParam("name", "model name")}, more...)
}

func parseModelVersion(p *httpapi.Params) (int, error) {
	version, err := strconv.Atoi(p.Path("version"))
	if err != nil || version < 1 {
		return 0, httpapi.Invalidf("invalid version %.40q: use a number from 1", p.Path("version"))
	}
	return version, nil
}

func (s *routes) modelRoutes() {
	models := s.service
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "models", Method: http.MethodGet, Path: modelsPath, Summary: "List trained models with versions, assignments and status", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.ModelList, error) {
		list, err := models.List(ctx)
		return v1.ModelList{Models: httpapi.NotNil(list)}, err
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "model", Method: http.MethodGet, Path: modelPath, Summary: "Get a model", Parameters: modelParams(), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.Model, error) {
		return models.Model(ctx, p.Path("name"))
	})
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "delete-model", Method: http.MethodDelete, Path: modelPath, Summary: "Delete an unassigned model; its outputs remain", Parameters: modelParams(),
	}, func(ctx context.Context, p *httpapi.Params) error { return models.Delete(ctx, p.Path("name"), 0) })
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "assign-model", Method: http.MethodPost, Path: modelPath + "/assign", Summary: "Run a version of a model on groups or devices", Parameters: modelParams(),
	}, func(ctx context.Context, p *httpapi.Params, to *v1.ModelTargets) (v1.ModelAssignments, error) {
		return models.Assign(ctx, p.Path("name"), *to)
	})
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "unassign-model", Method: http.MethodPost, Path: modelPath + "/unassign", Summary: "Stop running a model on groups or devices", Parameters: modelParams(),
	}, func(ctx context.Context, p *httpapi.Params, from *v1.ModelTargets) (v1.ModelAssignments, error) {
		return models.Unassign(ctx, p.Path("name"), *from)
	})
	s.modelVersionRoutes()
}

func (s *routes) modelVersionRoutes() {
	file := map[string]*huma.MediaType{httpapi.BinaryContent: {}}
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "add-model", Method: http.MethodPost, Path: modelPath + "/versions", Summary: "Upload an ONNX model or a trained detector as the next version",
		Parameters: modelParams(
			httpapi.QueryParam("features", "comma-separated features, one for each input column; default: from the file", httpapi.StringSchema()),
			httpapi.QueryParam("outputs", "comma-separated names, one for each output column; default: from the file", httpapi.StringSchema()),
			httpapi.QueryParam("missing", "value of a sensor that is absent from a row: hold (its latest one) or nan", httpapi.StringSchema()),
			httpapi.QueryParam("note", "description of the version", httpapi.StringSchema())),
		RequestBody: &huma.RequestBody{Required: true, Content: file},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.ModelVersion](s.Server, "Stored durably; survives the loss of a zone")},
	}, s.addModel)
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "model-file", Method: http.MethodGet, Path: modelVersionPath + "/file", Summary: "Download a version of a model",
		Parameters: modelParams(httpapi.PathParam("version", "version number")), Responses: map[string]*huma.Response{"200": {Description: "The uploaded file", Content: file}},
	}, s.modelFile)
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "delete-model-version", Method: http.MethodDelete, Path: modelVersionPath, Summary: "Delete an unassigned version of a model",
		Parameters: modelParams(httpapi.PathParam("version", "version number")),
	}, func(ctx context.Context, p *httpapi.Params) error {
		version, err := parseModelVersion(p)
		if err != nil {
			return err
		}
		return s.service.Delete(ctx, p.Path("name"), version)
	})
}

func (s *routes) addModel(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := p.Err(); err != nil {
		return err
	}
	tooLarge := httpapi.Problemf(http.StatusRequestEntityTooLarge, "the model exceeds %d MiB: use fewer or shallower trees", v1.ModelBytesMax>>20)
	if r.ContentLength > v1.ModelBytesMax {
		return tooLarge
	}
	release, err := s.AcquireRead(r.Context()) // bounds the files in memory
	if err != nil {
		return err
	}
	defer release()
	file, err := io.ReadAll(io.LimitReader(r.Body, v1.ModelBytesMax+1))
	if err != nil {
		return httpapi.Invalidf("request body was truncated (%v): send it again", err)
	} else if len(file) > v1.ModelBytesMax {
		return tooLarge
	}
	spec := v1.ModelSpec{Features: scoring.SplitList(p.Query.Get("features")), Outputs: scoring.SplitList(p.Query.Get("outputs")), Missing: p.Query.Get("missing")}
	version, err := s.service.Add(r.Context(), p.Path("name"), file, spec, p.Query.Get("note"))
	if err != nil {
		return err
	}
	httpapi.AuditDetails(r.Context(), map[string]string{"version": strconv.Itoa(version.Version), "sha256": version.SHA256})
	w.Header().Set("Content-Type", "application/json")
	return httpapi.MarshalBody(w, version)
}

func (s *routes) modelFile(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	version, err := parseModelVersion(p)
	if err != nil {
		return err
	} else if err := p.Err(); err != nil {
		return err
	}
	release, err := s.AcquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	file, err := s.service.File(r.Context(), p.Path("name"), version)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", httpapi.BinaryContent)
	w.Header().Set("Content-Length", strconv.Itoa(len(file)))
	_, _ = w.Write(file) // the client is gone if this fails
	return nil
}

// modelTargetDetails are the fields of an assignment that the audit log records.
func modelTargetDetails(t *v1.ModelTargets) map[string]string {
	return map[string]string{"version": strconv.Itoa(t.Version), "groups": strings.Join(t.Groups, " "), "devices": strings.Join(t.Devices, " "), "all": strconv.FormatBool(t.All)}
}
