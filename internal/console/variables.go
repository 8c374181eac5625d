package console

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

const (
	variablePrefix    = "var-" // of the URL parameter, as in Grafana
	variableValuesMax = 1000
	variableTimeout   = 5 * time.Second
)

// variable is a variable of a dashboard with the values that the fleet has.
type variable struct {
	selection
	Label      string
	Incomplete bool // there are too many values, or they could not be read, so the visitor types one
}

func readVariables(v *visit, names []string) []variable {
	out := make([]variable, len(names))
	var reads []func()
	for i, name := range names {
		reads = append(reads, func() { out[i] = readVariable(v, name) })
	}
	together(reads...)
	return out
}

func readVariable(v *visit, name string) variable {
	path := "/prometheus/api/v1/label/" + url.PathEscape(name) + "/values"
	list, err := getWithin[struct{ Data []string }](v, variableTimeout, path, url.Values{"limit": {strconv.Itoa(variableValuesMax)}})
	out := variable{Label: name, Incomplete: err != nil || len(list.Data) == 0 || len(list.Data) >= variableValuesMax}
	if name == dashboard.GroupVariable { // the label lists all groups of a device
		list.Data = commaList(strings.Join(list.Data, ","))
	}
	out.selection = selection{Name: variablePrefix + name, Value: v.r.URL.Query().Get(variablePrefix + name), Default: "All"}
	if out.Value != "" {
		list.Data = append(list.Data, out.Value)
	}
	out.Options = slices.Compact(slices.Sorted(slices.Values(list.Data)))
	return out
}

// narrow applies the variables that have a value.
func (p *panel) narrow(variables []variable) error {
	for _, chosen := range variables {
		if chosen.Value == "" {
			continue
		}
		if err := dashboard.Narrow(&p.Panel, chosen.Label, chosen.Value); err != nil {
			return failure(http.StatusBadRequest, "cannot apply the variable %s to the panel %q: %v", chosen.Label, p.Title, err)
		}
	}
	return nil
}

func saveVariables(v *visit, name string) (answer, error) {
	d, err := v.api.Dashboard(v.ctx(), name)
	if err != nil {
		return nil, err
	}
	d.Variables = commaList(v.r.PostForm.Get("variables"))
	return putDashboard(v, name, &d, "Variables saved.")
}

// commaList returns the trimmed items that are not empty.
func commaList(text string) (list []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}
