package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

func deadLetterPages() []page {
	return []page{
		{pattern: "GET /deadletters", role: rbac.Viewer, title: "Dead letters", section: "/quarantine", handle: listDeadLetters},
		{pattern: "GET /deadletters/{id}", role: rbac.Viewer, title: "Dead letter", section: "/quarantine", handle: showDeadLetter},
		{pattern: "POST /deadletters/{id}", role: rbac.Operator, title: "Dead letter", section: "/quarantine", handle: settleDeadLetter},
	}
}

func listDeadLetters(v *visit) (answer, error) {
	l, err := get[*v1.DeadLetterList](v, "/api/v1/deadletters", byDevice(v))
	if errors.Is(err, v1.ErrNotFound) { // there is no database
		err = nil
	}
	return listView("deadletters", l, err)
}

type deadLetter struct {
	v1.DeadLetter
	Draft   draftReading
	Problem string
}

// draftReading is a reading as it stands in a form.
type draftReading struct {
	Time, Sensor, Value string

	IsText bool
	Status telemetry.Status // a correction keeps it
}

// message returns the draft as a payload.
func (d *draftReading) message(device string) ([]byte, error) {
	at, err := v1.ParseTime(d.Time)
	if err != nil {
		return nil, failure(http.StatusBadRequest, "invalid time: %v", err)
	}
	sensors := map[string]any{d.Sensor: d.Value}
	if !d.IsText {
		value, err := strconv.ParseFloat(d.Value, 64)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			return nil, failure(http.StatusBadRequest, "invalid value %.40q: use a number such as 21.5", d.Value)
		}
		sensors[d.Sensor] = value
	}
	m := map[string]any{"device_id": device, "timestamp": at, "sensors": sensors}
	if d.Status != telemetry.StatusGood {
		m["quality"] = map[string]telemetry.Status{d.Sensor: d.Status}
	}
	if at < telemetry.UnsetClockMax { // keep the time as entered
		m["backfill"] = true
	}
	return json.Marshal(m)
}

func askDeadLetter(v *visit) (l deadLetter, err error) {
	if l.DeadLetter, err = get[v1.DeadLetter](v, "/api/v1/deadletters/"+url.PathEscape(v.r.PathValue("id")), nil); err != nil {
		return l, err
	}
	var row struct {
		Micros int64 `json:"time_us"`
		Sensor string
		Value  json.Number
		Text   *string
		Status telemetry.Status
	}
	if l.Kind == "reading" && json.Unmarshal(l.Content, &row) == nil {
		l.Draft = draftReading{Time: v1.Time(row.Micros).String(), Sensor: row.Sensor, Value: row.Value.String(), Status: row.Status}
		if row.Text != nil {
			l.Draft.Value, l.Draft.IsText = *row.Text, true
		}
	}
	return l, nil
}

func showDeadLetter(v *visit) (answer, error) {
	l, err := askDeadLetter(v)
	return view{template: "deadletter", data: l}, err
}

func settleDeadLetter(v *visit) (answer, error) {
	l, err := askDeadLetter(v)
	if err != nil {
		return nil, err
	}
	form, done := v.r.PostForm, ""
	switch act := form.Get("do"); act {
	case "drop":
		done, err = "was dropped", v.api.DropDeadLetter(v.ctx(), l.ID)
	case "replay":
		done, err = "was stored", v.api.ReplayDeadLetter(v.ctx(), l.ID)
	case "correct":
		l.Draft.Time, l.Draft.Sensor, l.Draft.Value = strings.TrimSpace(form.Get("time")), form.Get("sensor"), strings.TrimSpace(form.Get("value"))
		done, err = "was replaced by the corrected reading; if the database rejects that too, it will be listed here", correct(v, &l)
	default:
		return nil, unknownAct(act, "correct, replay or drop")
	}
	if err != nil {
		l.Problem = detail(err)
		return view{template: "deadletter", status: problemOf(err).Status, data: l}, nil
	}
	return seeOther{to: "/deadletters", notice: fmt.Sprintf("Dead letter %d %s.", l.ID, done)}, nil
}

// correct publishes the draft, and drops the letter once that is durable.
func correct(v *visit, l *deadLetter) error {
	if l.Kind != "reading" {
		return failure(http.StatusBadRequest, "only readings can be corrected: replay this row unchanged, or drop it")
	}
	message, err := l.Draft.message(l.Device)
	if err != nil {
		return err
	}
	switch counts, err := v.api.Publish(v.ctx(), message, ""); {
	case len(counts.Errors) > 0 && counts.Unknown == 0:
		return failure(http.StatusUnprocessableEntity, "the reading was rejected: %s", counts.Errors[0].Reason)
	case err != nil:
		return err
	case counts.Applied == 0:
		return failure(http.StatusConflict, "this reading is a duplicate, so the dead letter was kept: change the reading, replay it unchanged, or drop it")
	}
	if err := v.api.DropDeadLetter(v.ctx(), l.ID); err != nil && !errors.Is(err, v1.ErrNotFound) {
		return failure(problemOf(err).Status, "the corrected reading was accepted, but the dead letter must be dropped manually: %s", detail(err))
	}
	return nil
}
