package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html/template"
	"math"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// functions are those of the templates.
var functions = template.FuncMap{
	"time": timeElement, "field": timeField, "ago": agoElement, "duration": formatDuration,
	"seconds": func(n any) string { return formatDuration(time.Duration(float(n) * float64(time.Second))) },
	"hours":   func(n any) string { return obs.Hours(float(n)) },
	"percent": func(share any) string { return count(100*float(share)) + " %" },
	"count":   count, "number": number, "rate": rate, "float": float, "bytes": byteSize, "plural": plural,
	"text": visible, "clip": clip, "json": indented, "code": code, "sentence": sentence, "words": words,
	"segment": func(s any) string { return url.PathEscape(fmt.Sprint(s)) },
	"tone":    tone, "operand": operand,
	"dated": dated,
	"brief": brief,
	"exact": exact, "reading": reading, "score": score, "points": points, "beside": beside, "given": given, "grade": grade, "step": step,
}

// operand is an id as the last argument of a command.
func operand(id string) string {
	if strings.HasPrefix(id, "-") {
		return "-- " + id
	}
	return id
}

// absent stands for a value that there is not.
const absent = "–"

// instant is the zero time for what is none.
func instant(at any) time.Time {
	switch t := at.(type) {
	case time.Time:
		return t
	case *v1.Time:
		if t != nil {
			return instant(*t)
		}
	case v1.Time:
		return instant(int64(t))
	case int64:
		if t != 0 {
			return time.UnixMicro(t)
		}
	case string:
		parsed, _ := time.Parse(time.RFC3339Nano, t)
		return parsed
	}
	return time.Time{}
}

// timeElement is in UTC, until times.js has put it into the zone of the browser.
func timeElement(at any) template.HTML {
	t := instant(at).UTC()
	if t.IsZero() {
		return absent
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s">%s UTC</time>`, t.Format(datetimeForm), t.Format(time.DateTime)))
}

// timeField is the value of a datetime-local input, in UTC.
func timeField(at any) string {
	if t := instant(at); !t.IsZero() {
		return t.UTC().Format("2006-01-02T15:04:05")
	}
	return ""
}

const datetimeForm = "2006-01-02T15:04:05.000Z"

// agoElement goes by the clock of the node: that of the browser may be wrong.
func agoElement(at any) template.HTML {
	t := instant(at).UTC()
	if t.IsZero() {
		return absent
	}
	text := "just now"
	if d := time.Since(t).Truncate(time.Second); d > 0 {
		text = formatDuration(d) + " ago"
	} else if d < -time.Second {
		text = "in " + formatDuration(-d)
	}
	return template.HTML(fmt.Sprintf(`<time class="ago" datetime="%s">%s</time>`, t.Format(datetimeForm), text))
}

func formatDuration(d time.Duration) string {
	short := func(x float64, unit string) string {
		if x >= 10 {
			return fmt.Sprintf("%.0f %s", x, unit)
		}
		return strings.TrimSuffix(fmt.Sprintf("%.1f", x), ".0") + " " + unit
	}
	switch {
	case d < 0:
		return "-" + formatDuration(-max(d, -math.MaxInt64))
	case d < time.Millisecond:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d < time.Second:
		return short(d.Seconds()*1000, "ms")
	case d < 2*time.Minute:
		return short(d.Seconds(), "s")
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return short(d.Hours(), "h")
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}

// float is any number, or what points to one; NaN for all else.
func float(n any) float64 {
	switch v := reflect.Indirect(reflect.ValueOf(n)); {
	case v.CanInt():
		return float64(v.Int())
	case v.CanUint():
		return float64(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	return math.NaN()
}

// count is a whole number with its thousands apart.
func count(n any) string {
	x := float(n)
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return absent
	}
	text := strconv.FormatFloat(math.Abs(x), 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	if x < -0.5 {
		return "-" + text
	}
	return text
}

// number has four significant digits, and all that stand before the point.
func number(n any) string {
	x := float(n)
	if size := math.Abs(x); math.IsNaN(x) || math.IsInf(x, 0) || size >= 1000 && size < 1e15 {
		return count(x)
	}
	return strconv.FormatFloat(x, 'g', 4, 64)
}

// rate is whole from ten on, and never 0 while something happens.
func rate(n any) string {
	if x := float(n); x > 0 && x < 10 {
		return strconv.FormatFloat(max(math.Round(x*10), 1)/10, 'f', -1, 64)
	}
	return count(n)
}

func byteSize(n any) string {
	x, units := float(n), []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for x >= 1024 && len(units) > 1 {
		x, units = x/1024, units[1:]
	}
	if x < 10 && units[0] != "B" {
		return fmt.Sprintf("%.1f %s", x, units[0])
	}
	return count(x) + " " + units[0]
}

// plural takes the plural as a second noun where an s does not make it.
func plural(n any, noun ...string) string {
	switch {
	case float(n) == 1:
		return "1 " + noun[0]
	case len(noun) > 1:
		return count(n) + " " + noun[1]
	}
	return count(n) + " " + noun[0] + "s"
}

// visible shows what would be invisible, or turn the text around it, as JSON escapes it; and bytes that are no UTF-8 as \xNN.
func visible(text any) string {
	s := fmt.Sprintf("%s", text)
	var out strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, s[0])
		case r == '\n' || r == '\t' || strings.HasPrefix(s, "\r\n") || unicode.IsGraphic(r):
			out.WriteRune(r)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&out, `\u%04x`, unit)
			}
		}
		s = s[size:]
	}
	return out.String()
}

// clip ends a text after so many characters.
func clip(most int, text any) string {
	s := fmt.Sprintf("%s", text)
	for i := range s {
		if most--; most < 0 {
			return s[:i] + "…"
		}
	}
	return s
}

// indented is a value as JSON for people.
func indented(value any) (string, error) {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false) // the template does
	enc.SetIndent("", "  ")
	err := enc.Encode(value)
	return visible(bytes.TrimSpace(text.Bytes())), err
}

// code is a text of ours, with what stands between backticks as code.
func code(text string) template.HTML {
	var html strings.Builder
	parts := strings.Split(visible(text), "`")
	for i, part := range parts {
		part = template.HTMLEscapeString(part)
		switch {
		case i%2 == 0:
			html.WriteString(part)
		case i == len(parts)-1:
			html.WriteString("`" + part)
		default:
			html.WriteString("<code>" + part + "</code>")
		}
	}
	return template.HTML(html.String())
}

// sentence makes one of the text of an error. A first word that may be a name, such as n1 or http.tls, keeps its case.
func sentence(text string) string {
	first, _, _ := strings.Cut(text, " ")
	if first != "" && strings.Trim(first, "abcdefghijklmnopqrstuvwxyz:,") == "" {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if text == "" || strings.HasSuffix(text, ".") {
		return text
	}
	return text + "."
}

// words makes "in progress" of IN_PROGRESS.
func words(state any) string { return strings.ToLower(strings.ReplaceAll(fmt.Sprint(state), "_", " ")) }

// tone is the class that gives a state its colour.
func tone(state any) string {
	switch words(state) {
	case "alive", "ok", "done", "succeeded", "completed", "active", "healthy", "online", "applied":
		return "ok"
	case "suspect", "draining", "paused", "held", "warning", "refused", "rejected", "degraded", "alarm", "unknown", "quarantined":
		return "warn"
	case "dead", "failed", "timed out", "critical", "halted", "halting", "rolling back", "rolled back", "refuse", "lost":
		return "bad"
	case "in progress", "running", "scheduled", "queued", "confirming", "starting", "notice":
		return "info"
	}
	return ""
}
