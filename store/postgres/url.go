package postgres

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

// People write passwords into URLs as they are. One with an @ or a / in it used to be cut
// in two, and its end came out in errors as the name of a host.

// errURL says what a URL should look like, and nothing of what is in it.
var errURL = errors.New("use the form postgres://user:password@host/database; in user, password and database, encode : / ? # [ ] @ & % as %3A %2F %3F %23 %5B %5D %40 %26 %25, a space as %20")

// errParameter takes the place of the server's answer, which repeats what it does not know: maybe
// a part of a password.
var errParameter = errors.New("the server or its pooler rejects a parameter of the database URL: set it on the role instead (alter role NAME set search_path = SCHEMA); if it is part of a password containing & or a space, write %26 and %20")

// hostsOnly is the part in front of a database or parameters.
var hostsOnly = regexp.MustCompile(`^(?:[\w.%-]*|\[[0-9A-Fa-f:.]+(?:%[\w.%-]+)?\])(?::\d*)?(?:,(?:[\w.%-]*|\[[0-9A-Fa-f:.]+(?:%[\w.%-]+)?\])(?::\d*)?)*$`)

// parts of a URL. The secret ones are as they were written.
type parts struct {
	scheme, user, password string
	hasUser, hasPassword   bool
	rest                   string // hosts, database, parameters
}

// cut finds the user and the password of a URL. What a URL parser would find comes first. If
// that makes no sense, the password has characters that end it too early, and it ends at the
// last @ behind which the rest makes sense. ok is false where that could be read in two ways.
func cut(text string) (p parts, ok bool) {
	scheme, all, ok := strings.Cut(text, "://")
	if !ok {
		return p, false
	}
	at := func(i int) parts {
		p := parts{scheme: scheme, rest: all[i+1:], hasUser: i >= 0}
		if i >= 0 {
			p.user, p.password, p.hasPassword = strings.Cut(all[:i], ":")
		}
		return p
	}
	authority := all
	if end := strings.IndexAny(all, "/?#"); end >= 0 {
		authority = all[:end]
	}
	usual := at(strings.LastIndexByte(authority, '@'))
	if sound(usual.rest, "@#/") {
		return usual, true
	}
	for i := len(all) - 1; i > 0; i-- {
		if all[i] != '@' {
			continue
		}
		if p := at(i); p.hasPassword && sound(p.rest, "@#/") {
			return p, !sound(usual.rest, "#/") // a database may have an @ in its name
		}
	}
	return usual, sound(usual.rest, "#/")
}

// sound reports whether a text is hosts, a database without some characters, and parameters
// without them but for the last.
func sound(rest, without string) bool {
	rest, query, _ := strings.Cut(rest, "?")
	hosts, database, _ := strings.Cut(rest, "/")
	if !hostsOnly.MatchString(hosts) || strings.ContainsAny(database, without) || strings.ContainsAny(query, without[:len(without)-1]) {
		return false
	}
	for pair := range strings.SplitSeq(query, "&") {
		if pair != "" && !strings.Contains(pair, "=") {
			return false
		}
	}
	return true
}

// escaped is a text as it has to be in a URL, whether it was written so or not.
func escaped(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		text = plain
	}
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

func (p *parts) String() string {
	var b strings.Builder
	b.WriteString(p.scheme + "://")
	if p.hasUser {
		b.WriteString(escaped(p.user))
		if p.hasPassword {
			b.WriteString(":" + escaped(p.password))
		}
		b.WriteString("@")
	}
	return b.String() + p.rest
}

// isURL tells a URL from the form with keywords, host=... password=...
func isURL(text string) bool {
	return strings.HasPrefix(text, "postgres://") || strings.HasPrefix(text, "postgresql://")
}

// parseAsWritten reads a connection string with the defaults of libpq. Its errors have nothing of the password in them.
func parseAsWritten(text string) (*pgx.ConnConfig, error) {
	if !isURL(text) {
		if strings.Contains(text, "://") && !strings.Contains(text, "password") {
			return nil, errURL
		}
		cc, err := pgx.ParseConfig(text)
		if err != nil {
			return nil, errURL // its own may have a piece of a password that has spaces
		}
		return cc, nil
	}
	p, ok := cut(text)
	if !ok {
		return nil, errURL
	}
	cc, err := pgx.ParseConfig(p.String())
	if err != nil {
		// It repeats the URL before it says what is wrong.
		text := err.Error()
		return nil, fmt.Errorf("%s: %w", text[strings.LastIndex(text, "`: ")+len("`: "):], errURL)
	}
	return cc, nil
}

// secretParameters of a URL.
var secretParameters = []string{"password", "sslpassword"}

// Redact is a database's URL without its secrets, to be shown.
func Redact(text string) string {
	p, ok := cut(text)
	if !ok || !isURL(text) {
		return "(hidden)" // there may be a password anywhere
	}
	const hidden = "xxxxx"
	if p.hasPassword {
		p.password = hidden
	}
	if before, query, ok := strings.Cut(p.rest, "?"); ok {
		pairs := strings.Split(query, "&")
		for i, pair := range pairs {
			key, _, _ := strings.Cut(pair, "=")
			if name, err := url.QueryUnescape(key); err != nil || isSecret(name) {
				pairs[i] = key + "=" + hidden
			}
		}
		p.rest = before + "?" + strings.Join(pairs, "&")
	}
	return p.String()
}

func isSecret(name string) bool {
	for _, s := range secretParameters {
		if strings.EqualFold(s, name) {
			return true
		}
	}
	return false
}
