package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const backtestDevicesPlotted = 10

var backtestPeriods = []string{"1h", "24h", "7d", "30d"}

func rulePages() []page {
	return []page{
		{pattern: "GET /rules", role: rbac.Viewer, title: "Rules", handle: listRules},
		{pattern: "GET /rules/edit", role: rbac.Viewer, title: "Rule", handle: editRule},
		{pattern: "GET /rules/unevaluated", role: rbac.Viewer, title: "Rule", handle: listUnevaluated},
		{pattern: "POST /rules/edit", role: rbac.Operator, title: "Rule", handle: saveRule},
		{pattern: "POST /rules/delete", role: rbac.Operator, title: "Rules", handle: deleteRule},
	}
}

func listRules(v *visit) (answer, error) {
	rules, err := v.api.Rules(v.ctx())
	return view{template: "rules", data: rules}, err
}

func listUnevaluated(v *visit) (answer, error) {
	query := v.r.URL.Query()
	if query.Get("rule") == "" {
		return seeOther{to: "/rules"}, nil
	}
	list, err := v.api.UnevaluatedDevices(v.ctx(), query.Get("rule"), query.Get("reason"), query.Get("cursor"), rowsMax)
	return view{template: "unevaluated", data: list}, err
}

type ruleEditor struct {
	ruleForm
	Problem  mistake
	Field    string             // to which the problem refers, if known
	Effects  []v1.SettingEffect // to be confirmed before the rule is saved
	Reviewed string             // identifies the rule that Effects are about

	Backtest *v1.Backtest
	Alerts   []v1.BacktestAlert // the first of Backtest
	Plot     *panel             // of the first devices with alerts

	Routes section[[]route]

	manages bool // the visitor manages device groups, and can correct a rule that exceeds them
}

// Periods lists the periods of a backtest.
func (ruleEditor) Periods() []string { return backtestPeriods }

func (e ruleEditor) view(v *visit, status int) answer {
	if e.Routes.unscoped(v) {
		receivers, err := v.api.Receivers(v.ctx())
		e.Routes.take(e.routes(receivers), err)
	}
	return view{template: "rule", status: status, data: e}
}

// refuse shows the form again with what is wrong. Other errors get a page of their own.
func (e ruleEditor) refuse(v *visit, err error) (answer, error) {
	p := problemOf(err)
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden && !e.manages {
		return nil, err
	}
	if m := ruleFieldInError.FindStringSubmatch(p.Detail); m != nil {
		e.Field = strings.Replace(m[1], "condition", "where", 1)
	}
	e.Problem = mistakeIn(e.Get(e.Field), p.Detail)
	return e.view(v, p.Status), nil
}

// editRule shows a saved rule or a new one. With the parameter "try", it evaluates the form on stored readings.
func editRule(v *visit) (answer, error) {
	e := ruleEditor{ruleForm: ruleForm{v.r.URL.Query()}, manages: v.who.Scope.Manages()}
	if name := e.Get("rule"); name != "" && !e.Has("where") {
		rule, err := ruleNamed(v, name)
		if err != nil {
			return nil, err
		} else if rule == nil {
			return nil, failure(http.StatusNotFound, "Rule %.80q does not exist. See the Rules page.", name)
		}
		e.ruleForm = formOfRule(rule)
	} else if name == "" && !e.Has("no_data") {
		if v.who.Scope.Manages() && !e.Has("devices") {
			e.Set("devices", "group = "+strconv.Quote(v.who.Scope.Manage[0]))
		}
		sample := url.Values{"where": {allOf(e.text("devices"), `state = "active"`)}, "limit": {strconv.Itoa(noDataSample)}}
		list, _ := get[v1.HealthList](v, "/api/v1/health", sample) // the form is useful without it
		e.Set("no_data", proposeNoData(list.Devices))
	}
	if e.Has("try") {
		if err := e.backtest(v); err != nil {
			return e.refuse(v, err)
		}
	}
	return e.view(v, 0), nil
}

// ruleNamed returns nil if the rule does not exist.
func ruleNamed(v *visit, name string) (*v1.Rule, error) {
	rule, err := v.api.Rule(v.ctx(), name)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &rule, nil
}

func (e *ruleEditor) backtest(v *visit) error {
	rule, err := e.request()
	if err != nil {
		return err
	}
	length, err := duration.Parse(cmp.Or(e.Get("period"), "24h"))
	if err != nil {
		return failure(http.StatusBadRequest, "period: %v", err)
	}
	result, err := v.api.TestRule(v.ctx(), v1.RuleTestRequest{RuleDefinition: rule, From: new(v1.Time(time.Now().Add(-length).UnixMicro()))})
	if err != nil {
		return err
	}
	e.Backtest, e.Alerts = &result, result.Alerts[:min(len(result.Alerts), rowsMax)]
	if len(e.Alerts) == 0 || e.Alerts[0].Value == nil {
		return nil
	}
	first := e.Alerts[0]
	e.Plot = &panel{v1.Panel{Sensors: []string{first.Sensor}, Agg: "max", From: &result.From, To: &result.To}}
	if first.Threshold != nil && *first.Value < *first.Threshold { // an average would hide the readings that matter
		e.Plot.Agg = "min"
	}
	for _, a := range e.Alerts {
		if len(e.Plot.Devices) < backtestDevicesPlotted && !slices.Contains(e.Plot.Devices, a.DeviceID) {
			e.Plot.Devices = append(e.Plot.Devices, a.DeviceID)
		}
	}
	chosen, err := chosenRange(v.r.URL.Query(), "")
	if chosen.dated() { // the period is that of the backtest
		chosen.applyTo(e.Plot)
	}
	return err
}

// Around is the URL of the readings around an alert.
func (e ruleEditor) Around(a v1.BacktestAlert) string {
	end := *cmp.Or(a.Closed, &e.Backtest.To)
	margin := max((end-a.Opened)/2, v1.Time((15 * time.Minute).Microseconds()))
	return panel{v1.Panel{Sensors: []string{a.Sensor}, Devices: []string{a.DeviceID}, From: new(a.Opened - margin), To: new(end + margin)}}.URL("/explore")
}

func saveRule(v *visit) (answer, error) {
	e := ruleEditor{ruleForm: ruleForm{v.r.PostForm}, manages: v.who.Scope.Manages()}
	rule, err := e.request()
	if err != nil {
		return e.refuse(v, err)
	}
	name := e.Get("rule")
	if name == "" {
		if name, err = newRuleName(v, e.Values); err != nil {
			return e.refuse(v, err)
		}
	}
	if e.needsConfirmation(v, name, &rule) {
		return e.view(v, http.StatusConflict), nil
	}
	saved, err := v.api.SetRule(v.ctx(), name, rule)
	if err != nil {
		return e.refuse(v, err)
	}
	notice := "Rule " + name + " was saved."
	for _, warning := range saved.Warnings {
		notice += " " + sentence(warning)
	}
	return seeOther{to: "/rules", notice: notice}, nil
}

// needsConfirmation reviews a rule, unless the user has confirmed exactly this one. Saving it reports any error.
func (e *ruleEditor) needsConfirmation(v *visit, name string, rule *v1.RuleDefinition) bool {
	spec, err := json.Marshal(rule)
	e.Reviewed = fmt.Sprintf("%x", sha256.Sum256(spec))
	if err != nil || rule.OnOpen == nil && rule.OnClear == nil || e.Get("confirm") == e.Reviewed {
		return false
	}
	req := v1.ApplyRequest{Settings: []v1.Setting{{SettingID: v1.SettingID{Kind: "rule", Name: name}, Spec: spec}}}
	stored, _ := v.api.Settings(v.ctx(), "rule")
	for _, s := range stored {
		if s.Name == name {
			req.TakeOver = s.Owners // only in the plan
		}
	}
	plan, _ := v.api.Plan(v.ctx(), req)
	if slices.ContainsFunc(plan.Effects, func(x v1.SettingEffect) bool { return x.Confirm }) {
		e.Effects = plan.Effects
	}
	return e.Effects != nil
}

// newRuleName keeps a new rule from replacing another.
func newRuleName(v *visit, form url.Values) (string, error) {
	name := strings.TrimSpace(form.Get("name"))
	if strings.Trim(name, ".") == "" {
		return "", failure(http.StatusBadRequest, "name: enter a name, such as freezer-warm")
	}
	existing, err := ruleNamed(v, name)
	if existing != nil {
		err = failure(http.StatusConflict, "name: a rule named %q already exists; edit that rule or choose another name", name)
	}
	return name, err
}

func deleteRule(v *visit) (answer, error) {
	name := v.r.PostForm.Get("rule")
	return seeOther{to: "/rules", notice: "Rule " + name + " was deleted."}, v.api.RemoveRule(v.ctx(), name)
}
