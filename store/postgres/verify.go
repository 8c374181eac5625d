package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// choosesTLS matches a connection string that names an SSL mode, or a service that may do so.
var choosesTLS = regexp.MustCompile(`(^|[?&\s])(sslmode|ssl|service)\s*=`)

// parseURL reads a connection string. A server on another host is verified unless the string or the environment chooses an SSL mode.
// The default of libpq would give the password and all readings to anybody on the path.
func parseURL(text string) (*pgx.ConnConfig, error) {
	cc, err := parseAsWritten(text)
	if err != nil || choosesTLS.MatchString(text) || os.Getenv("PGSSLMODE") != "" || os.Getenv("PGSERVICE") != "" {
		return cc, err
	}
	remote := func(f *pgconn.FallbackConfig) bool { return !isLocal(f.Host) }
	if isLocal(cc.Host) && !slices.ContainsFunc(cc.Fallbacks, remote) {
		return cc, nil
	}
	separator := " "
	if isURL(text) {
		text = strings.TrimRight(text, "?&")
		separator = "?"
		if p, _ := cut(text); strings.Contains(p.rest, "?") {
			separator = "&"
		}
	}
	return parseAsWritten(text + separator + "sslmode=verify-full")
}

// isLocal reports whether a host is a Unix socket or a loopback address.
func isLocal(host string) bool {
	addr, _ := netip.ParseAddr(host)
	return strings.HasPrefix(host, "/") || strings.EqualFold(host, "localhost") || addr.IsLoopback()
}

// withTLSRemedy explains a connection that has failed for lack of a verified server.
func withTLSRemedy(err error) error {
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	if !unverified && !strings.Contains(err.Error(), "server refused TLS connection") { // pgconn has no type for that
		return err
	}
	return fmt.Errorf("%w: give the server a certificate, and name its CA with sslrootcert= in the URL; or add sslmode=require or sslmode=disable to trust the network", err)
}

// Connect opens a single connection with the same reading of the URL as Open. It caches no statements, so it works after
// changes of the schema.
func Connect(ctx context.Context, url string) (*pgx.Conn, error) {
	_, cc, err := Config{URL: url}.parse()
	if err != nil {
		return nil, err
	}
	cc.OnNotice = nil
	cc.DefaultQueryExecMode = pgx.QueryExecModeDescribeExec
	conn, err := pgx.ConnectConfig(ctx, cc)
	if err != nil {
		return nil, withTLSRemedy(err)
	}
	return conn, nil
}
