package console

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// rowsMax are on one page of a list.
const rowsMax = 50

func quarantinePages() []page {
	const title = "Rejected data"
	return []page{
		{pattern: "GET /quarantine", role: rbac.Viewer, title: title, handle: listQuarantine},
		{pattern: "GET /quarantine/{id}", role: rbac.Viewer, title: "Quarantined message", handle: showQuarantined},
		{pattern: "POST /quarantine/{id}", role: rbac.Operator, title: "Quarantined message", handle: settleQuarantined},
	}
}

// byDevice is the query for one page of a list that a form narrows to a device.
func byDevice(v *visit) url.Values {
	q := v.r.URL.Query()
	return url.Values{"device": {strings.TrimSpace(q.Get("device"))}, "cursor": {q.Get("cursor")}, "limit": {strconv.Itoa(rowsMax)}}
}

// listed is a list, or why its form selects none.
type listed[T any] struct {
	List    T
	Problem string
}

// listView keeps the form of a list on the page where it is that which was wrong.
func listView[T any](template string, list T, err error) (answer, error) {
	if err != nil && problemOf(err).Status == http.StatusBadRequest {
		return view{template: template, status: http.StatusBadRequest, data: listed[T]{Problem: detail(err)}}, nil
	}
	return view{template: template, data: listed[T]{List: list}}, err
}

// listQuarantine is not live: each time, all shards send all that they keep.
func listQuarantine(v *visit) (answer, error) {
	l, err := get[v1.QuarantineList](v, "/api/v1/quarantine", byDevice(v))
	return listView("quarantine", l, err)
}

type quarantined struct {
	v1.Quarantined
	Hex     string // the beginning of a payload that is no text
	Draft   string
	Problem string
}

func askQuarantined(v *visit) (q quarantined, err error) {
	const hexBytesMax = 512
	q.Quarantined, err = get[v1.Quarantined](v, "/api/v1/quarantine/"+url.PathEscape(v.r.PathValue("id")), nil)
	if q.Draft = visible(q.Payload); !utf8.Valid(q.Payload) {
		q.Hex = hex.Dump(q.Payload[:min(hexBytesMax, len(q.Payload))])
	}
	return q, err
}

func showQuarantined(v *visit) (answer, error) {
	q, err := askQuarantined(v)
	return view{template: "quarantined", data: q}, err
}

func settleQuarantined(v *visit) (answer, error) {
	id, draft := v.r.PathValue("id"), strings.ReplaceAll(v.r.PostForm.Get("payload"), "\r\n", "\n")
	var counts v1.Counts
	var err error
	switch act := v.r.PostForm.Get("do"); {
	case act == "drop":
		return seeOther{to: "/quarantine", notice: "Message " + id + " was dropped."}, v.api.Drop(v.ctx(), id)
	case act == "replay":
		counts, err = v.api.Replay(v.ctx(), id, nil)
	case act != "correct":
		return nil, unknownAct(act, "correct, replay or drop")
	case strings.TrimSpace(draft) == "":
		err = failure(http.StatusBadRequest, "the payload is empty: enter the corrected message, or drop it")
	default:
		counts, err = v.api.Replay(v.ctx(), id, []byte(draft))
	}
	if err == nil && counts.Quarantined+counts.Refused == 0 {
		notice := "Message " + id + " was replayed: " + plural(counts.Applied, "message") + " accepted"
		if counts.Duplicate > 0 {
			notice += ", " + count(counts.Duplicate) + " already stored"
		}
		return seeOther{to: "/quarantine", notice: notice + "."}, nil
	}
	return notReplayed(v, draft, counts, err)
}

// notReplayed shows the message again, with what was typed.
func notReplayed(v *visit, draft string, counts v1.Counts, cause error) (answer, error) {
	status, problem := http.StatusUnprocessableEntity, detail(cause)
	if len(counts.Errors) > 0 && counts.Unknown == 0 {
		problem = "the message was rejected again: " + counts.Errors[0].Reason
	} else if cause != nil {
		status = problemOf(cause).Status
	}
	q, err := askQuarantined(v)
	if err != nil && counts.Applied > 0 { // a mapping has read a part of it
		return seeOther{to: "/quarantine", notice: plural(counts.Applied, "message") + " accepted; the remainder was quarantined separately."}, nil
	}
	if err != nil && problemOf(err).Status != http.StatusServiceUnavailable {
		return nil, err
	}
	if q.ID, q.Problem = v.r.PathValue("id"), problem; v.r.PostForm.Has("payload") {
		q.Draft = draft
	}
	return view{template: "quarantined", status: status, data: q}, nil
}

func unknownAct(act, known string) error {
	return failure(http.StatusBadRequest, "nothing was done: unknown action %.40q, expected %s", act, known)
}
