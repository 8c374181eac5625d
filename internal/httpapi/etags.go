package httpapi

import (
	"net/http"
	"strconv"
	"strings"
)

const tagsMax = 32 // entity tags in one precondition

// EntityTags is one precondition: If-Match or If-None-Match.
type EntityTags struct {
	Given     bool
	Any       bool     // "*"
	Revisions []uint64 // of the tags; what never was one of ours is left out
}

// EntityTag is the strong tag of a revision.
func EntityTag(revision uint64) string { return `"` + strconv.FormatUint(revision, 10) + `"` }

// EntityTags reads a precondition of RFC 9110, section 13.1. strong leaves out
// weak tags, which never match there.
func (p *Params) EntityTags(h http.Header, name string, strong bool) EntityTags {
	values := h.Values(name)
	if len(values) == 0 {
		return EntityTags{}
	}
	t := EntityTags{Given: true}
	rest := strings.TrimSpace(strings.Join(values, ","))
	if rest == "*" {
		t.Any = true
		return t
	}
	n := 0
	for rest = strings.Trim(rest, " \t,"); rest != ""; rest = strings.TrimLeft(rest, " \t,") {
		n++
		weak := strings.HasPrefix(rest, "W/")
		rest = strings.TrimPrefix(rest, "W/")
		end := strings.IndexByte(strings.TrimPrefix(rest, `"`), '"')
		if rest[:min(1, len(rest))] != `"` || end < 0 || n > tagsMax {
			p.Problemf(`%s must be * or up to %d quoted entity tags, as returned in ETag: "17"`, name, tagsMax)
			return t
		}
		opaque := rest[1 : 1+end]
		rest = rest[end+2:]
		revision, err := strconv.ParseUint(opaque, 10, 64)
		if err == nil && EntityTag(revision) == `"`+opaque+`"` && !(weak && strong) {
			t.Revisions = append(t.Revisions, revision)
		}
	}
	if n == 0 {
		p.Problemf("%s is empty: omit it, or pass the ETag from a previous response", name)
	}
	return t
}
