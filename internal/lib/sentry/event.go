package sentry

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	sentrygo "github.com/getsentry/sentry-go"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

const (
	tagBytesMax  = 200     // as Sentry takes them
	textBytesMax = 8 << 10 // the same, of a message
	framesMax    = 100
	secretMin    = 4 // bytes; hiding a shorter one would leave no text, and tell it
	module       = "github.com/sluice-iot/sluice/"
)

// hider replaces secrets, the longest first.
func hider(secrets []string) *strings.Replacer {
	var pairs []string
	for _, s := range slices.SortedFunc(slices.Values(secrets), func(x, y string) int { return cmp.Compare(len(y), len(x)) }) {
		if len(s) >= secretMin {
			pairs = append(pairs, s, "(hidden)")
		}
	}
	return strings.NewReplacer(pairs...)
}

// credentials are secrets that the configuration does not know, by their form: in a URL, in its query, in a header.
var credentials = regexp.MustCompile(`(?i)(://)[^/\s"]+(@)|((?:password|secret|token|signature|credential|key)=|\b(?:bearer|basic) )[^\s&"]+`)

// clean makes a text one that may leave the machine. It is cut last, so that no half of a secret remains.
func (r *Reporter) clean(text string, bytesMax int) string {
	text = credentials.ReplaceAllString(r.secrets.Replace(text), "$1$3(hidden)$2")
	return strings.ToValidUTF8(text[:min(len(text), bytesMax)], "")
}

func (r *Reporter) event(level sentrygo.Level, at time.Time, version string) *sentrygo.Event {
	var id [16]byte
	_, _ = rand.Read(id[:]) // it never fails
	return &sentrygo.Event{
		EventID: sentrygo.EventID(hex.EncodeToString(id[:])), Timestamp: at, Level: level, Platform: "go", Logger: "sluice",
		Release: "sluice@" + version, Environment: r.cfg.Environment, ServerName: r.cfg.Node,
		Tags: map[string]string{obs.KeyNode: r.cfg.Node, obs.KeyZone: r.cfg.Zone},
	}
}

// errorEvent describes a line of the log. Lines with one text are one issue; one with a stack is a panic that was recovered,
// and those are told apart by their stacks.
func (r *Reporter) errorEvent(line slog.Record) *sentrygo.Event {
	e := r.event(sentrygo.LevelError, line.Time, r.cfg.Version)
	e.Message = r.clean(line.Message, textBytesMax)
	details := sentrygo.Context{}
	var stack, cause string
	line.Attrs(func(a slog.Attr) bool {
		text := a.Value.Resolve().String()
		switch {
		case a.Key == "stack":
			stack = text
		case slices.Contains(obs.Keys, a.Key):
			e.Tags[a.Key] = obs.OneLine(r.clean(text, tagBytesMax))
		case a.Key == "err" || a.Key == "panic":
			cause = r.clean(text, textBytesMax)
		default:
			details[a.Key] = r.clean(text, textBytesMax)
		}
		return true
	})
	if len(details) > 0 {
		e.Contexts = map[string]sentrygo.Context{"log": details}
	}
	if cause != "" || stack != "" {
		e.Exception = []sentrygo.Exception{{Type: e.Message, Value: cause, Stacktrace: stacktrace(stack)}}
	}
	if stack == "" {
		e.Fingerprint = []string{e.Message}
	}
	return e
}

// crashEvent describes what the runtime has written when it ended a process of a version.
func (r *Reporter) crashEvent(report, version string, at time.Time) *sentrygo.Event {
	e := r.event(sentrygo.LevelFatal, at, version)
	head, _, _ := strings.Cut("\n"+report, "\ngoroutine ")
	kind, cause, ok := strings.Cut(strings.TrimSpace(head), ": ")
	if !ok || strings.Contains(kind, "\n") { // of a fatal error the runtime writes the first line only to stderr
		kind, cause = "fatal error", "the runtime terminated the process: see the node's log"
	}
	e.Exception = []sentrygo.Exception{{
		Type: r.clean(kind, tagBytesMax), Value: r.clean(cause, textBytesMax), Stacktrace: stacktrace(report),
		Mechanism: &sentrygo.Mechanism{Type: "runtime", Handled: new(false)},
	}}
	return e
}

// call is a frame of a traceback: the function with its arguments, and its place on the next line.
var call = regexp.MustCompile(`(?m)^(?:created by (\S+).*|(\S+)\(.*\))\n\t(.+):(\d+)`)

// stacktrace reads the first goroutine of a traceback, without the arguments; nil if there is none.
func stacktrace(text string) *sentrygo.Stacktrace {
	_, text, _ = strings.Cut("\n"+text, "\ngoroutine ")
	text, _, _ = strings.Cut(text, "\n\n")
	var frames []sentrygo.Frame
	for _, m := range call.FindAllStringSubmatch(text, framesMax) {
		name := m[1] + m[2]
		f := sentrygo.Frame{Function: name, AbsPath: m[3], InApp: strings.HasPrefix(name, module) || strings.HasPrefix(name, "main.")}
		f.Lineno, _ = strconv.Atoi(m[4]) // digits
		dir := strings.LastIndexByte(name, '/') + 1
		if dot := strings.IndexByte(name[dir:], '.'); dot >= 0 {
			f.Module, f.Function = name[:dir+dot], name[dir+dot+1:]
		}
		frames = append(frames, f)
	}
	if len(frames) == 0 {
		return nil
	}
	slices.Reverse(frames) // Sentry wants the caller first
	return &sentrygo.Stacktrace{Frames: frames}
}
