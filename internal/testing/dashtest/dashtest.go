package dashtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Query is that of a panel, an annotation or a variable.
type Query struct {
	Name   string // "fleet: Silent devices"
	Text   string
	SQL    bool // else PromQL
	Series bool // SQL that has to give the columns time, metric and value
}

type target struct{ Expr, RawSQL, Format string }

func (t target) query(name string) Query {
	return Query{Name: name, Text: t.Expr + t.RawSQL, SQL: t.RawSQL != "", Series: t.RawSQL != "" && t.Format == "time_series"}
}

type dashboard struct {
	Panels []struct {
		Title   string
		Targets []target
	}
	Annotations struct {
		List []struct {
			Name, Expr string
			Target     target
		}
	}
	Templating struct {
		List []struct {
			Name, Type, Query string
			Datasource        struct{ Type string }
		}
	}
}

// Queries are those of all dashboards in a directory.
func Queries(tb testing.TB, dir string) (all []Query) {
	tb.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if len(paths) == 0 {
		tb.Fatalf("no dashboard in %s: %v", dir, err)
	}
	for _, path := range paths {
		var d dashboard
		raw, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(raw, &d)
		}
		if err != nil {
			tb.Fatalf("%s: %v", path, err)
		}
		name, before := strings.TrimSuffix(filepath.Base(path), ".json")+": ", len(all)
		for _, p := range d.Panels {
			for _, t := range p.Targets {
				all = append(all, t.query(name+p.Title))
			}
		}
		for _, a := range d.Annotations.List {
			a.Target.Expr += a.Expr
			all = append(all, a.Target.query(name+"annotation "+a.Name))
		}
		if n := strings.Count(string(raw), `"rawSql"`) + strings.Count(string(raw), `"expr"`); n != len(all)-before {
			tb.Fatalf("%s has %d queries, %d were found", path, n, len(all)-before)
		}
		for _, v := range d.Templating.List {
			if v.Type == "query" {
				all = append(all, Query{Name: name + "variable " + v.Name, Text: v.Query, SQL: v.Datasource.Type != "prometheus"})
			}
		}
	}
	return all
}

// Values are what a user has chosen.
type Values struct {
	From, To        time.Time
	Cluster, Device string
	Sensors         []string
}

var (
	timeFilter  = regexp.MustCompile(`\$__timeFilter\(([^)]*)\)`)
	timeGroup   = regexp.MustCompile(`\$__timeGroup\((\w+), \$__interval\)`)
	labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
)

// Expand gives what the data source is asked.
func (v *Values) Expand(text string) string {
	from, to := quoted(v.From.UTC().Format(time.RFC3339)), quoted(v.To.UTC().Format(time.RFC3339))
	text = timeFilter.ReplaceAllString(text, "$1 BETWEEN "+from+" AND "+to)
	text = timeGroup.ReplaceAllString(text, "floor(extract(epoch from $1)/30)*30")
	text = labelValues.ReplaceAllString(text, `count by ($2) ($1)`)
	return strings.NewReplacer(
		"$__timeFrom()", from, "$__timeTo()", to, "$__searchFilter", "%", "$__rate_interval", "1m",
		"${device:sqlstring}", quoted(v.Device), "${sensor:sqlstring}", quoted(v.Sensors...), "$cluster", v.Cluster,
	).Replace(text)
}

func quoted(values ...string) string {
	var out []string
	for _, v := range values {
		out = append(out, "'"+strings.ReplaceAll(v, "'", "''")+"'")
	}
	return strings.Join(out, ",")
}
