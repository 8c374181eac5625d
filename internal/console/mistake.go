package console

import (
	"regexp"
	"strconv"
	"strings"
)

// mistake is an error message about an expression. If the message names a position, the expression is split there.
type mistake struct {
	Message           string
	Before, At, After string
}

var (
	characterPosition = regexp.MustCompile(`\bcharacter (\d+)`)          // of filter expressions, from 1
	linePosition      = regexp.MustCompile(`\b(\d+):(\d+): parse error`) // of PromQL: line and byte, from 1
)

// mistakeIn finds the position that a message names in an expression.
func mistakeIn(expression, message string) mistake {
	runes, at := []rune(expression), -1
	if m := linePosition.FindStringSubmatch(message); m != nil {
		row, _ := strconv.Atoi(m[1])
		column, _ := strconv.Atoi(m[2])
		if rows := strings.SplitAfter(expression, "\n"); row >= 1 && row <= len(rows) && column >= 1 {
			at = len([]rune(strings.Join(rows[:row-1], "") + rows[row-1][:min(column-1, len(rows[row-1]))]))
		}
	} else if m := characterPosition.FindStringSubmatch(message); m != nil {
		n, _ := strconv.Atoi(m[1])
		at = n - 1
	}
	if at < 0 || at > len(runes) || expression == "" {
		return mistake{Message: message}
	}
	if at == len(runes) {
		runes = append(runes, ' ')
	}
	return mistake{Message: message, Before: string(runes[:at]), At: string(runes[at]), After: string(runes[at+1:])}
}
