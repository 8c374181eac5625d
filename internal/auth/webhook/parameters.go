package webhook

import (
	"cmp"
	"net/url"
	"strings"
)

// What clients of AWS put into the user name, or into the URL or the headers with which a WebSocket begins.
const (
	ownKeys      = "x-amz-"
	nameKey      = "x-amz-customauthorizer-name"
	signatureKey = "x-amz-customauthorizer-signature"
)

// parameters are behind the first question mark of a user name. Some SDKs put their statistics behind another one.
func parameters(user string) map[string]string {
	_, query, _ := strings.Cut(user, "?")
	out := map[string]string{}
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == '?' }) {
		key, value, _ := strings.Cut(pair, "=")
		if len(key) > len(ownKeys) && strings.EqualFold(key[:len(ownKeys)], ownKeys) {
			key = strings.ToLower(key)
		}
		if plain, err := url.PathUnescape(value); err == nil { // a plus sign is one: not every client encodes its Base64
			value = plain
		}
		if _, twice := out[key]; !twice {
			out[key] = value
		}
	}
	return out
}

// headers are those that the function is told of, by their names in lower case. Others differ each time.
func (l *Login) headers(tokenKey string) map[string]string {
	out := map[string]string{}
	if l.Request != nil {
		for _, key := range []string{nameKey, signatureKey, tokenKey} {
			if value := l.Request.Header.Get(key); value != "" {
				out[strings.ToLower(key)] = value
			}
		}
	}
	return out
}

// parameters are those of the user name, then of the URL, then of the headers.
func (l *Login) parameters(tokenKey string) map[string]string {
	out := parameters(l.User)
	if l.Request == nil {
		return out
	}
	more := parameters("?" + l.Request.URL.RawQuery)
	headers := l.headers(tokenKey)
	for _, key := range []string{nameKey, signatureKey, tokenKey} {
		out[key] = cmp.Or(out[key], more[key], headers[strings.ToLower(key)])
	}
	return out
}

// Named reports whether a client asks for an authoriser.
func (l *Login) Named() bool {
	return (l.Request != nil || strings.Contains(strings.ToLower(l.User), nameKey+"=")) && l.parameters("")[nameKey] != ""
}

// validName reports whether a text can be the name of an authoriser, by the rule of AWS. It becomes part of a URL.
func validName(name string) bool {
	return len(name) <= 128 && !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_=,@-", r))
	})
}
