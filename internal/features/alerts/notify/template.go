package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"text/template"
	"time"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
)

const (
	contentJSON = "application/json"
	contentForm = "application/x-www-form-urlencoded"
	contentText = "text/plain"

	bodyBytesMax = 4 << 20
)

// bodyTemplate is a Go template that escapes the output of every action for its content type, as html/template does.
type bodyTemplate struct {
	*template.Template
	contentType string
}

// encoded is the result of the template function json.
type encoded string

var escapers = map[string]func(any) string{
	contentJSON: escapeJSON,
	contentForm: func(v any) string { return url.QueryEscape(printValue(v)) },
	contentText: printValue,
}

func printValue(v any) string {
	if r := reflect.ValueOf(v); !r.IsValid() || r.Kind() == reflect.Pointer && r.IsNil() {
		return "null"
	}
	if f, ok := v.(apitype.Float); ok {
		return string(apitype.AppendFloat(nil, float64(f), 64))
	}
	return fmt.Sprint(v)
}

// escapeJSON returns the inside of a JSON string.
func escapeJSON(v any) string {
	if text, ok := v.(encoded); ok {
		return string(text)
	}
	b, _ := json.Marshal(printValue(v)) // a string always encodes
	return string(b[1 : len(b)-1])
}

// parseTemplate also renders sample alerts, so that most mistakes are found before an incident.
func parseTemplate(text, contentType string, batch int) (*bodyTemplate, error) {
	escape, ok := escapers[contentType]
	if !ok {
		return nil, fmt.Errorf("invalid content_type %.60q: use %s, %s or %s", contentType, contentJSON, contentForm, contentText)
	}
	t, err := template.New("body").Funcs(textFuncs).Funcs(template.FuncMap{
		"escape": escape, "upper": strings.ToUpper, "lower": strings.ToLower,
		"json": func(v any) (encoded, error) { b, err := json.Marshal(v); return encoded(b), err },
	}).Parse(text)
	if err != nil {
		return nil, err
	}
	for _, each := range t.Templates() {
		if err := instrument(each.Tree); err != nil {
			return nil, err
		}
	}
	body := &bodyTemplate{t, contentType}
	return body, body.try(batch)
}

// samples are a bare firing alert and a resolved one with every field.
func samples() []alertlog.Item {
	bare := testItem(time.Unix(1, 0))
	full := bare
	full.Sensor, full.Groups, full.AckedBy, full.Value, full.Closed, full.Ended = `a "sensor"`, "a,b", "user", 1.5, 2e6, 2e6
	return []alertlog.Item{bare, full}
}

func (t *bodyTemplate) try(batch int) error {
	all := samples()
	for _, items := range [][]alertlog.Item{all[:1], all[1:], all[:min(batch, len(all))]} {
		if _, err := t.render(context.Background(), newMessage("sample", items)); err != nil {
			return err
		}
	}
	return nil
}

func (t *bodyTemplate) render(ctx context.Context, m *message) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, templateTimeout)
	defer cancel()
	run, err := t.Clone() // each execution has its own budget
	if err != nil {
		return nil, err
	}
	var body boundedBuffer
	if err := run.Option("missingkey=zero").Funcs(budgetFuncs(ctx)).Execute(&body, m); err != nil {
		return nil, err
	}
	var syntax *json.SyntaxError
	if t.contentType == contentJSON && errors.As(json.Unmarshal(body.b, new(json.RawMessage)), &syntax) {
		before := body.b[:syntax.Offset]
		return nil, fmt.Errorf("template: the output for %d firing and %d resolved alerts is invalid JSON at line %d, column %d: %w",
			m.Firing, m.Resolved, 1+bytes.Count(before, []byte("\n")), len(before)-bytes.LastIndexByte(before, '\n')-1, syntax)
	}
	return body.b, nil
}

type boundedBuffer struct{ b []byte }

func (w *boundedBuffer) Write(p []byte) (int, error) {
	if len(w.b)+len(p) > bodyBytesMax {
		return 0, fmt.Errorf("template: the output exceeds %d bytes: lower max_alerts", bodyBytesMax)
	}
	w.b = append(w.b, p...)
	return len(p), nil
}
