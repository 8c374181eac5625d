package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

const diagnosisSummaryRoute = "/api/v1/diagnosis/summary"

func diagnosisPages() []page {
	const title = "Missing data"
	return []page{
		{pattern: "GET /diagnosis", role: rbac.Viewer, title: title, handle: showDiagnosis},
		{pattern: "POST /diagnosis", role: rbac.Operator, title: title, handle: addMapping},
	}
}

func diagnosisPath(id string) string { return "/diagnosis?id=" + url.QueryEscape(id) }

type diagnosisPage struct {
	One   v1.Diagnosis // without an ID on the page of the fleet
	Fleet v1.DiagnosisSummary
}

func showDiagnosis(v *visit) (_ answer, err error) {
	var data diagnosisPage
	if id := strings.TrimSpace(v.r.URL.Query().Get("id")); id != "" {
		data.One, err = v.api.Diagnose(v.ctx(), id)
	} else {
		data.Fleet, err = v.api.DiagnoseFleet(v.ctx())
	}
	return view{template: "diagnosis", data: data}, err
}

// diagnose returns the diagnosis as a part of another page.
func diagnose(v *visit, id string) (s section[v1.Diagnosis]) {
	if s.unscoped(v) {
		s.take(v.api.Diagnose(v.ctx(), id))
	}
	return s
}

// observed omits the reason that every unknown ID has.
func observed(reasons []v1.Reason) []v1.Reason {
	return slices.DeleteFunc(slices.Clone(reasons), func(r v1.Reason) bool { return r.Cause == v1.CauseNeverConnected })
}

// searchMissing finds senders whose messages have not created a device. It is best effort, because the page links to the diagnosis.
func searchMissing(v *visit, search string, found []v1.Device) (out []v1.Reason) {
	listed := map[string]bool{"": true}
	for i := range found {
		listed[found[i].ID] = true
	}
	if v.who.Scope.HasGroups() || listed[search] {
		return nil
	}
	reasons := observed(diagnose(v, search).Value.Reasons)
	if len(found) == 0 {
		summary, _ := getWithin[v1.DiagnosisSummary](v, extraMax, diagnosisSummaryRoute, nil)
		for _, cause := range summary.Causes {
			for _, r := range cause.Examples {
				if strings.Contains(strings.ToLower(r.ID+" "+r.Topic), strings.ToLower(search)) {
					reasons = append(reasons, r)
				}
			}
		}
	}
	for _, r := range reasons {
		if !listed[r.ID] && len(out) < shortListMax {
			listed[r.ID] = true
			out = append(out, r)
		}
	}
	return out
}

// addMapping installs a suggested mapping. It never replaces one, on which other devices may depend.
func addMapping(v *visit) (answer, error) {
	name := strings.TrimSpace(v.r.PostFormValue("name"))
	rules := strings.ReplaceAll(v.r.PostFormValue("rules"), "\r\n", "\n")
	switch existing, err := v.api.Mapping(v.ctx(), name); {
	case err == nil && string(existing) != rules:
		return nil, failure(http.StatusConflict, "nothing was done: the mapping %s exists; go back and choose another name, or replace it with `sluice mapping set`", name)
	case err != nil && !errors.Is(err, v1.ErrNotFound):
		return nil, err
	}
	next := seeOther{to: "/devices", notice: "The mapping " + name + " is active. The next message will be stored."}
	if id := v.r.PostFormValue("quarantined"); id != "" {
		next.to = "/quarantine/" + url.PathEscape(id)
		next.notice += " You can now replay this one unchanged."
	}
	return next, v.api.PutMapping(v.ctx(), name, []byte(rules))
}
