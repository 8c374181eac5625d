package devicetag

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// fallbacksMax bounds the surveys of a node, and its lines in the status.
	fallbacksMax = 16
	// noticeFor outlasts the interval of clients that write hourly.
	noticeFor = 2 * time.Hour
)

// Tracker holds the setting and the surveys of one node. The zero value is ready for concurrent use.
type Tracker struct {
	mu        sync.Mutex
	tags      []string
	fallbacks map[string]*fallback
}

type fallback struct {
	survey Survey
	seen   time.Time
}

// Use applies the documents of Kind. A change discards the surveys.
func (t *Tracker) Use(texts map[string]string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if tags := Parse(texts[Kind]); !slices.Equal(tags, t.tags) {
		t.tags = tags
		t.fallbacks = nil
	}
	return nil
}

// Tags returns the device tags in order of preference: the defaults that the setting omits, then the setting. A new tag
// therefore does not move series that already have a device.
func (t *Tracker) Tags(defaults []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.tags) == 0 {
		return defaults
	}
	tags := slices.DeleteFunc(slices.Clone(defaults), func(tag string) bool { return slices.Contains(t.tags, tag) })
	return append(tags, t.tags...)
}

// survey returns the survey of a fallback device, replacing the least recently used one if necessary.
func (t *Tracker) survey(device string) *Survey {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.fallbacks == nil {
		t.fallbacks = map[string]*fallback{}
	}
	f := t.fallbacks[device]
	if f == nil {
		if len(t.fallbacks) == fallbacksMax {
			older := func(a, b string) int { return t.fallbacks[a].seen.Compare(t.fallbacks[b].seen) }
			delete(t.fallbacks, slices.MinFunc(slices.Collect(maps.Keys(t.fallbacks)), older))
		}
		f = &fallback{}
		t.fallbacks[strings.Clone(device)] = f
	}
	f.seen = time.Now()
	return &f.survey
}

// Notices describes the fallback devices that recently seemed to merge several devices.
func (t *Tracker) Notices() (notices []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.fallbacks, func(_ string, f *fallback) bool { return time.Since(f.seen) > noticeFor })
	for device, f := range t.fallbacks {
		if tag, varies := f.survey.Best(); varies {
			notices = append(notices, advice(device, tag))
		}
	}
	slices.Sort(notices)
	return notices
}

func advice(device, tag string) string {
	return fmt.Sprintf("series without a known device tag are stored under the single device %+q: if the tag %+q names the device, "+
		"add it with `sluice mapping device-tags`, or pass it in the URL parameter device_tag", device, tag)
}

// Request observes one request or message. It belongs to one goroutine.
type Request struct {
	tracker *Tracker
	device  string
	survey  *Survey // nil until a series lacks a device tag
}

// Request begins a request with a fallback device.
func (t *Tracker) Request(device string) *Request {
	return &Request{tracker: t, device: device[:min(len(device), tagBytesMax)]}
}

// Add records the tags of a series without a device tag. It has the type of series.Rule.Unmatched.
func (r *Request) Add(tags iter.Seq2[[]byte, []byte]) {
	if r.survey == nil {
		r.survey = r.tracker.survey(r.device)
	}
	r.survey.Add(tags)
}

// Warning returns the warning for the response in ASCII, or "".
func (r *Request) Warning() string {
	if r.survey == nil {
		return ""
	}
	if tag, _ := r.survey.Best(); tag != "" {
		return advice(r.device, tag)
	}
	return ""
}
