package audit

import (
	"net/http"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// Requests records the requests of the HTTP API.
type Requests struct{ Log *Log }

func actOf(a httpapi.Act) Act {
	return Act{Who: a.Who, From: a.From, Action: a.Action, Target: a.Target, Details: a.Details}
}

// Begin implements httpapi.Auditor.
func (r Requests) Begin(a httpapi.Act) (httpapi.AuditEntry, error) {
	entry, err := r.Log.Begin(actOf(a))
	return requestEntry{entry}, err
}

// Record implements httpapi.Auditor.
func (r Requests) Record(a httpapi.Act) { r.Log.Record(actOf(a), nil) }

// Refuse implements httpapi.Auditor.
func (r Requests) Refuse(a httpapi.Act, cause string) { r.Log.Refuse(actOf(a), cause) }

type requestEntry struct{ *Entry }

func (e requestEntry) End(status int, cause string) {
	switch {
	case status < http.StatusBadRequest:
		e.Entry.End(Done, "")
	case status < http.StatusInternalServerError && status != reply.StatusClientClosed:
		e.Entry.End(Refused, cause)
	default:
		e.Entry.End(Failed, cause)
	}
}
