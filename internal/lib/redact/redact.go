package redact

import (
	"regexp"
	"strings"
)

const keyPattern = `(?:password|passwd|passphrase|secret|token|psk|authorization|(?:api|private|secret|access)[_-]?key)`

var (
	sensitiveKey = regexp.MustCompile(`(?i)` + keyPattern + `$`)
	// The first group of each pattern is the secret.
	patterns = []*regexp.Regexp{
		regexp.MustCompile(`\w://([^\s/"]+)@`),
		regexp.MustCompile(`\w://[^\s"?]+\?([^\s"']*[^\s"'\\,}])`),
		regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|$))`),
		regexp.MustCompile(`(?i)` + keyPattern + `"\s*:\s*"((?:[^"\\]|\\.)+)"`),
	}
)

// Hide is the replacement for readers who cannot put a secret back.
func Hide(string) string { return "(redacted)" }

// SensitiveKey reports whether the name of a field denotes a secret.
func SensitiveKey(name string) bool { return sensitiveKey.MatchString(name) }

// Text replaces the secrets of a text, from left to right. If a known one is not found because it is escaped or folded, the whole
// text counts as a secret.
func Text(text string, known []string, replace func(secret string) string) string {
	hidden := make([]bool, len(text))
	mark := func(from, to int) {
		for i := from; i < to; i++ {
			hidden[i] = true
		}
	}
	for _, secret := range known {
		if !strings.Contains(text, secret) {
			return replace(text)
		}
		for i := range text {
			if strings.HasPrefix(text[i:], secret) {
				mark(i, i+len(secret))
			}
		}
	}
	for _, pattern := range patterns {
		for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
			mark(match[2], match[3])
		}
	}
	var out strings.Builder
	for from, to := 0, 0; from < len(text); from = to {
		for to < len(text) && hidden[to] == hidden[from] {
			to++
		}
		if hidden[from] {
			out.WriteString(replace(text[from:to]))
		} else {
			out.WriteString(text[from:to])
		}
	}
	return out.String()
}

// Strings changes the strings of a decoded JSON value in place, in a fixed order. key is the name of the enclosing member.
func Strings(value any, key string, change func(key, text string) string) any {
	return Fields(nil).walk(value, key, false, func(key string, _ bool, leaf any) any {
		if text, ok := leaf.(string); ok {
			return change(key, text)
		}
		return leaf
	})
}

// Reference matches ${env:NAME}, which stands for a secret within a text. Its group is the name.
var Reference = regexp.MustCompile(`\$\{env:([A-Za-z_][A-Za-z0-9_]*)\}`)
