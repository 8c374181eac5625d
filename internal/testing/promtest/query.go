package promtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

const (
	askEvery = 250 * time.Millisecond
	// awaitMax is several times the longest that an alert waits at Speed.
	awaitMax = 3 * time.Minute
)

var ruleFailure = regexp.MustCompile(`.*(Evaluating rule failed|Expanding alert template failed).*`)

// errAway is a Prometheus that does not answer yet.
var errAway = errors.New("no answer from Prometheus")

func (s *Server) get(ctx context.Context, path string, data any) error {
	ctx, cancel := context.WithTimeout(ctx, awaitMax)
	defer cancel()
	for {
		err := s.getOnce(ctx, path, data)
		if !errors.Is(err, errAway) {
			return err
		}
		select {
		case <-s.ended:
			log, _ := os.ReadFile(filepath.Join(s.cfg.Dir, "log")) // only for people
			return fmt.Errorf("%w: it has ended:\n%s", errAway, log)
		case <-ctx.Done():
			return err
		case <-time.After(askEvery):
		}
	}
}

func (s *Server) getOnce(ctx context.Context, path string, data any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("%w: %w", errAway, err)
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusServiceUnavailable {
		return errAway
	}
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(res.Body).Decode(&answer); err != nil {
		return fmt.Errorf("read the answer of Prometheus: %w", err)
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return nil
}

// Query evaluates an expression now. Samples that are NaN are left out.
func (s *Server) Query(ctx context.Context, expr string) (model.Vector, error) {
	var data struct{ Result model.Vector }
	if err := s.get(ctx, "query?query="+url.QueryEscape(expr), &data); err != nil {
		return nil, fmt.Errorf("%s: %w", expr, err)
	}
	return slices.DeleteFunc(data.Result, func(x *model.Sample) bool { return math.IsNaN(float64(x.Value)) }), nil
}

// Await returns when an expression finds something, or says after minutes that it does not.
func (s *Server) Await(ctx context.Context, expr string) error {
	for end := time.Now().Add(awaitMax); ; time.Sleep(askEvery) {
		found, err := s.Query(ctx, expr)
		if err != nil || len(found) > 0 {
			return err
		}
		if time.Now().After(end) {
			alerts, err := s.Query(ctx, "ALERTS")
			return errors.Join(fmt.Errorf("%s finds nothing for %v; the alerts are %v", expr, awaitMax, alerts), err)
		}
	}
}

// AwaitQuiet returns when the rules see so many nodes, and no alert is firing or about to.
func (s *Server) AwaitQuiet(ctx context.Context, nodes int) error {
	return s.Await(ctx, fmt.Sprintf("cluster:sluice_node_scraped:count == %d unless on () ALERTS", nodes))
}

// AwaitFiring returns when an alert fires.
func (s *Server) AwaitFiring(ctx context.Context, alert string) error {
	return s.Await(ctx, fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing"}`, alert))
}

// Fired lists the alerts that have fired since a time, sorted. A rule that has ever failed is an error.
func (s *Server) Fired(ctx context.Context, since time.Time) ([]string, error) {
	found, err := s.Query(ctx, fmt.Sprintf(`count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[%dms]))`, time.Since(since).Milliseconds()+1))
	var names []string
	for _, x := range found {
		names = append(names, string(x.Metric[model.AlertNameLabel]))
	}
	slices.Sort(names)
	return names, errors.Join(err, s.failures())
}

// Judge fails unless exactly the wanted alerts have fired since a time, and tells which have. On a machine that was
// overloaded meanwhile, latency is high without any fault: that alert is then named, and does not count.
func (s *Server) Judge(ctx context.Context, since time.Time, want ...string) (string, error) {
	const slow = "SluiceHighLatency"
	fired, err := s.Fired(ctx, since)
	aside := ""
	if i := slices.Index(fired, slow); i >= 0 && !slices.Contains(want, slow) && s.overload.Load() > since.UnixNano() {
		fired, aside = slices.Delete(fired, i, i+1), " (and "+slow+", on an overloaded machine)"
	}
	text := cmp.Or(strings.Join(fired, ", "), "none") + aside
	if err == nil && !slices.Equal(fired, slices.Sorted(slices.Values(want))) {
		err = fmt.Errorf("alerts that have fired: %s; want %v", text, want)
	}
	return text, err
}

// failures are the lines of the log about rules that could not be evaluated: their alerts are silent then.
func (s *Server) failures() error {
	log, err := os.ReadFile(filepath.Join(s.cfg.Dir, "log"))
	if line := ruleFailure.Find(log); line != nil {
		return fmt.Errorf("a rule has failed: %s", line)
	}
	return err
}
