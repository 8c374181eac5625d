package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/audit"
)

func auditPages() []page {
	return []page{
		{pattern: "GET /audit", role: rbac.Admin, title: "Audit", handle: listAudit},
		{pattern: "GET /audit/check", role: rbac.Admin, title: "Audit log verification", handle: checkAudit},
	}
}

type auditList struct {
	Records []audit.Record
	Next    string
}

func listAudit(v *visit) (answer, error) {
	l, err := askAudit(v)
	return listView("audit", l, err)
}

// askAudit finds the newest records. The API has the oldest first, and skips cheaply only what is older than a time: so it is asked
// for periods that reach further back, until a page is full.
func askAudit(v *visit) (l auditList, err error) {
	query := v.r.URL.Query()
	s := auditlog.Selection{Log: cmp.Or(query.Get("log"), "acts"), Who: strings.TrimSpace(query.Get("who")), Action: strings.TrimSpace(query.Get("action"))}
	found, end := latest[audit.Record]{below: query.Get("cursor")}, time.Now()
	if found.below != "" {
		at, _, _ := strings.Cut(found.below, "_")
		if end = instant(at); end.IsZero() {
			return l, failure(http.StatusBadRequest, "invalid cursor %.60q for this list: omit it to start over", found.below)
		}
		s.To = end.Add(time.Microsecond)
	}
	for _, back := range []time.Duration{time.Hour, 24 * time.Hour, 14 * 24 * time.Hour, 0} {
		if s.From = end.Add(-back); back == 0 {
			s.From = time.Time{}
		}
		for line, err := range v.api.Audit(v.ctx(), s) {
			if err != nil {
				return l, err
			}
			r := audit.Record{Chain: &audit.Link{}}
			if err := json.Unmarshal(line, &r); err != nil {
				return l, fmt.Errorf("read audit record: %w", err)
			}
			found.add(fmt.Sprintf("%s_%020d", r.Time, r.Chain.Seq), r)
		}
		if s.To = s.From; found.full() {
			break
		}
	}
	l.Records, l.Next = found.page()
	return l, nil
}

func checkAudit(v *visit) (answer, error) {
	check, err := v.api.CheckAudit(v.ctx(), nil)
	return view{template: "auditcheck", data: check}, err
}
