package apply

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
)

// ErrPending is returned by an effect that has made progress, and continues when the request is repeated.
var ErrPending = errors.New("more time is needed")

// refusal has the text of one error and the HTTP status of another.
type refusal struct {
	error
	status error
}

func (e refusal) Is(target error) bool { return target == e.status }

type fieldError struct {
	refusal
	path string
}

// Invalid reports a mistake at a path such as spec.devices.3.
func Invalid(path, format string, args ...any) error {
	return fieldError{refusal{fmt.Errorf(format, args...), v1.ErrInvalid}, path}
}

// isMistake separates errors in the request from failures of the cluster.
func isMistake(err error) bool {
	return errors.Is(err, v1.ErrInvalid) || errors.Is(err, v1.ErrConflict) || errors.Is(err, v1.ErrNotFound) ||
		errors.As(err, new(*settings.InvalidError))
}

var (
	lineInText = regexp.MustCompile(`\bline (\d+): |\[(\d+):\d+\] `)
	quoted     = regexp.MustCompile(`"(\\.|[^"\\])*"`)
	word       = regexp.MustCompile(`([a-z_]+)(?: (\d+))?`)
)

// locate formats each line of an error as FILE:LINE: KIND NAME: cause.
func locate(s *v1.Setting, err error) (messages []string) {
	subject := strings.TrimSpace(fmt.Sprintf("%.40s %.140s", s.Kind, s.Name)) + ": "
	for text := range strings.SplitSeq(err.Error(), "\n") {
		text = strings.TrimPrefix(strings.TrimPrefix(text, "invalid "+subject), subject)
		text = strings.TrimPrefix(strings.TrimSuffix(text, ": "+v1.ErrInvalid.Error()), v1.ErrInvalid.Error()+": ")
		line := lineOfField(s, text)
		if field, ok := errors.AsType[fieldError](err); ok {
			line = lineOfPath(s, field.path)
		} else if m := lineInText.FindStringSubmatch(text); m != nil && s.Lines["text"] > 0 {
			n, _ := strconv.Atoi(m[1] + m[2])
			line, text = s.Lines["text"]+n-1, strings.Replace(text, m[0], "", 1)
		}
		place := ""
		if s.File != "" {
			place = fmt.Sprintf("%s:%d: ", s.File, cmp.Or(line, s.Lines["name"], s.Lines["kind"]))
		}
		messages = append(messages, place+subject+text)
	}
	return messages
}

// lineOfPath returns 0 for an unknown path. A list element without an entry is on the line after the previous element.
func lineOfPath(s *v1.Setting, path string) int {
	list := path[:strings.LastIndexByte(path, '.')+1]
	if index, err := strconv.Atoi(path[len(list):]); err == nil && index < len(s.Spec) {
		for i := index; i >= 0; i-- {
			if line := s.Lines[list+strconv.Itoa(i)]; line > 0 {
				return line + index - i
			}
		}
	}
	return s.Lines[path]
}

// lineOfField returns the line of the first field that a message names, as in "severity" or "panel 2", or else 0. The
// validators of the kinds know nothing of files.
func lineOfField(s *v1.Setting, text string) int {
	for _, m := range word.FindAllStringSubmatch(quoted.ReplaceAllString(text, ""), -1) {
		if m[1] == "name" {
			break
		}
		n, _ := strconv.Atoi(m[2])
		if line := cmp.Or(s.Lines[fmt.Sprintf("spec.%ss.%d", m[1], n-1)], s.Lines["spec."+m[1]]); line > 0 {
			return line
		}
	}
	return 0
}
