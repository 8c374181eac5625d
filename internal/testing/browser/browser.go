package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"
)

var (
	plotPattern   = regexp.MustCompile(`data-lines="([^"]+)"`)
	markupPattern = regexp.MustCompile(`(?s)^.*<main[^>]*>|<[^>]*>`)
)

// Get returns a page. Any status other than 200 is an error.
func Get(ctx context.Context, url string) (string, error) {
	return GetWith(ctx, http.DefaultClient, url)
}

// GetWith is Get with another client, such as one that authenticates.
func GetWith(ctx context.Context, client *http.Client, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	req.Header.Set("Accept", "text/html,*/*;q=0.8")
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %.300s", req.URL.RequestURI(), resp.Status, Text(string(body)))
	}
	return string(body), err
}

// Text returns the words of a page, without the navigation, separated by single spaces.
func Text(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(markupPattern.ReplaceAllString(page, " "))), " ")
}

// PlotPaths returns the paths from which the plots of a dashboard or of the Explore page load their data.
func PlotPaths(page string) (paths []string) {
	for _, match := range plotPattern.FindAllStringSubmatch(page, -1) {
		paths = append(paths, html.UnescapeString(match[1]))
	}
	return paths
}

// Plot is the data of a plot. Times are in milliseconds.
type Plot struct {
	From, To, Step int64
	Notes          []string
	Lines          []struct {
		Label string
		Rows  [][2]float64 // time and value
	}
}

// GetPlot loads a plot. A plot without lines is an error.
func GetPlot(ctx context.Context, url string) (Plot, error) {
	return GetPlotWith(ctx, http.DefaultClient, url)
}

// GetPlotWith is GetPlot with another client.
func GetPlotWith(ctx context.Context, client *http.Client, url string) (p Plot, err error) {
	body, err := GetWith(ctx, client, url)
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal([]byte(body), &p); err != nil {
		return p, fmt.Errorf("decode %s: %w", url, err)
	}
	if len(p.Lines) == 0 {
		return p, fmt.Errorf("plot %s is empty: %q", url, p.Notes)
	}
	return p, nil
}

// RefreshDelay is the time after which internal/console/static/lines.js reloads a live plot, given the duration of the last request.
func (p *Plot) RefreshDelay(elapsed time.Duration) time.Duration {
	return min(max(5*time.Second, time.Duration(p.Step)*time.Millisecond/2, 10*elapsed), 5*time.Minute)
}
