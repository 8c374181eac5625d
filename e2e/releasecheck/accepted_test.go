package releasecheck

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const differencesFile = "testdata/differences.txt"

var quotedName = regexp.MustCompile("`([^`]+)`")

// announcedNames returns the names in backticks in the newest section of a changelog, except in the lines of the released one.
func announcedNames(changelog, released string) map[string]bool {
	_, newest, _ := strings.Cut(changelog, "\n## ")
	newest, _, _ = strings.Cut(newest, "\n## ")
	releasedLines := strings.Split(released, "\n")
	names := map[string]bool{}
	for line := range strings.SplitSeq(newest, "\n") {
		if slices.Contains(releasedLines, line) {
			continue
		}
		for _, match := range quotedName.FindAllStringSubmatch(line, -1) {
			names[match[1]] = true
		}
	}
	return names
}

// changelog returns the release's CHANGELOG.md.
func (r release) changelog(t *testing.T) string {
	if r.commit != "" {
		return string(output(t, nil, "git", "-C", root, "show", r.commit+":CHANGELOG.md"))
	}
	text, err := os.ReadFile(root + "CHANGELOG.md")
	must(t, err)
	return string(text)
}

// unexcused returns a problem for each difference without a valid entry. If all steps have run, an entry without a difference is
// a problem too.
func unexcused(found map[string]string, complete bool, entries []section, announced map[string]bool) (problems []string) {
	excused := map[string]string{}
	for _, entry := range entries {
		first, lines, _ := strings.Cut(entry.text, "\n")
		name, valid := strings.CutPrefix(first, "changelog: ")
		switch {
		case !valid:
			problems = append(problems, fmt.Sprintf(`%s: the entry must begin with "changelog: NAME"`, entry.name))
		case !announced[name]:
			problems = append(problems, fmt.Sprintf("%s: no new line in the newest section of CHANGELOG.md has `%s`", entry.name, name))
		case complete && found[entry.name] == "":
			problems = append(problems, fmt.Sprintf("%s: the difference in %s does not occur", entry.name, differencesFile))
		default:
			excused[entry.name] = lines
		}
	}
	for _, step := range slices.Sorted(maps.Keys(found)) {
		if found[step] != excused[step] {
			problems = append(problems, fmt.Sprintf("restore the behaviour, or describe the change in CHANGELOG.md and add this to %s:\n"+
				"## %s\nchangelog: NAME\n%s", differencesFile, step, found[step]))
		}
	}
	return problems
}

func TestOnlyTheChangelogExcusesADifference(t *testing.T) {
	const released = "# Changelog\n\n## 1.3.0\n\n- `moved` is new.\n- `older` is new.\n"
	const changelog = "# Changelog\n\n## 1.4.0\n\n### Changed\n\n- `sluice export` omits `mode`.\n- `moved` is new.\n\n## 1.3.0\n\n- `older` was new.\n"
	announced := announcedNames(changelog, released)
	const lines = "- a,mode\n+ a"
	found := map[string]string{"export": lines}
	for name, c := range map[string]struct {
		entries []section
		want    string // empty if the check passes
	}{
		"announced":          {[]section{{"export", "changelog: mode\n" + lines}}, ""},
		"no entry":           {nil, "restore the behaviour"},
		"other lines":        {[]section{{"export", "changelog: mode\n- a,mode"}}, "restore the behaviour"},
		"other step":         {[]section{{"import", "changelog: mode\n" + lines}}, "does not occur"},
		"not announced":      {[]section{{"export", "changelog: sluice import\n" + lines}}, "no new line"},
		"in an old section":  {[]section{{"export", "changelog: older\n" + lines}}, "no new line"},
		"in a released line": {[]section{{"export", "changelog: moved\n" + lines}}, "no new line"},
		"without a name":     {[]section{{"export", lines}}, "must begin with"},
	} {
		got := strings.Join(unexcused(found, true, c.entries, announced), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
