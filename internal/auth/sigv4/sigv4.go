package sigv4

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	terminator = "aws4_request"
	timeLayout = "20060102T150405Z"

	// SkewMax is by how much the date of a request may differ from the time of the server, as with AWS.
	SkewMax = 5 * time.Minute
)

// Signed reports whether a request has an AWS signature in its Authorization header, valid or not.
func Signed(r *http.Request) bool { return strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-") }

// Signature is the Authorization header of a signed request.
type Signature struct {
	AccessKey string

	scope   []string // day, region, service, terminator
	headers []string
	mac     []byte
}

// Parse reads the signature of a request.
func Parse(r *http.Request) (*Signature, error) {
	scheme, rest, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if scheme != algorithm {
		return nil, errors.New("unsupported signature algorithm: use " + algorithm)
	}
	fields := map[string]string{}
	for field := range strings.SplitSeq(rest, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		fields[name] = value
	}
	credential := strings.Split(fields["Credential"], "/")
	mac, err := hex.DecodeString(fields["Signature"])
	if err != nil || len(mac) != sha256.Size || len(credential) != 5 || credential[4] != terminator {
		return nil, errors.New("malformed AWS signature: want Credential=KEY/DAY/REGION/SERVICE/aws4_request, SignedHeaders and Signature")
	}
	s := &Signature{AccessKey: credential[0], scope: credential[1:], headers: strings.Split(fields["SignedHeaders"], ";"), mac: mac}
	if !slices.Contains(s.headers, "host") {
		return nil, errors.New("the AWS signature does not cover the Host header")
	}
	return s, nil
}

// payload is the outcome of HashBody.
type payload struct {
	sum string
	err error
}

type payloadKey struct{}

// HashBody reads a body of at most bytesMax into memory, and returns a request that Verify can check and whose body can
// still be read. With a longer body the request is intact too, and fails in Verify.
func HashBody(r *http.Request, bytesMax int64) *http.Request {
	var body []byte
	var p payload
	if r.Body != nil {
		body, p.err = io.ReadAll(io.LimitReader(r.Body, bytesMax+1))
	}
	if int64(len(body)) > bytesMax {
		p.err = fmt.Errorf("it has more than %d bytes", bytesMax)
	}
	p.sum = hash(body)
	out := r.WithContext(context.WithValue(r.Context(), payloadKey{}, p))
	if len(body) > 0 {
		out.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(body), r.Body), r.Body}
	}
	return out
}

// Verify checks the signature, the payload and the date of a request that HashBody has returned.
func (s *Signature) Verify(r *http.Request, secret string, now time.Time) error {
	p, ok := r.Context().Value(payloadKey{}).(payload)
	if !ok {
		p.err = errors.New("it was not read")
	}
	if p.err != nil {
		return fmt.Errorf("cannot verify the body of a signed request: %w", p.err)
	}
	if claimed := r.Header.Get("X-Amz-Content-Sha256"); claimed != "" && claimed != p.sum {
		return errors.New("X-Amz-Content-Sha256 is not the SHA-256 of the body: the payload has to be signed")
	}
	date, err := dateOf(r)
	if err != nil {
		return err
	}
	stamp := date.UTC().Format(timeLayout)
	if day, _, _ := strings.Cut(stamp, "T"); day != s.scope[0] {
		return errors.New("the day in the credential scope does not match X-Amz-Date")
	}
	request, err := s.canonicalRequest(r, p.sum)
	if err != nil {
		return err
	}
	key := []byte("AWS4" + secret)
	for _, part := range s.scope {
		key = sign(key, part)
	}
	if !hmac.Equal(s.mac, sign(key, strings.Join([]string{algorithm, stamp, strings.Join(s.scope, "/"), hash([]byte(request))}, "\n"))) {
		return errors.New("the AWS signature does not match: check the secret access key, and that no proxy changes host, path or body")
	}
	if now.Sub(date).Abs() > SkewMax {
		return fmt.Errorf("the request is dated %s, more than %s from the cluster's time %s: set the client's clock", stamp, SkewMax, now.UTC().Format(timeLayout))
	}
	return nil
}

func dateOf(r *http.Request) (time.Time, error) {
	text := cmp.Or(r.Header.Get("X-Amz-Date"), r.Header.Get("Date"))
	for _, layout := range []string{timeLayout, http.TimeFormat, time.RFC1123Z} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, errors.New("a signed request needs X-Amz-Date in the form " + timeLayout)
}

func (s *Signature) canonicalRequest(r *http.Request, payloadSum string) (string, error) {
	query, err := canonicalQuery(r.URL.RawQuery)
	if err != nil {
		return "", err
	}
	// Services other than S3 escape the path as it was sent once more.
	segments := strings.Split(cmp.Or(r.URL.RawPath, r.URL.EscapedPath(), "/"), "/")
	for i := range segments {
		segments[i] = escape(segments[i])
	}
	lines := []string{r.Method, strings.Join(segments, "/"), query}
	for _, name := range s.headers {
		lines = append(lines, name+":"+canonicalHeader(r, name))
	}
	return strings.Join(append(lines, "", strings.Join(s.headers, ";"), payloadSum), "\n"), nil
}

func canonicalHeader(r *http.Request, name string) string {
	values := slices.Clone(r.Header.Values(name))
	switch name { // net/http takes these out of the header
	case "host":
		return r.Host
	case "transfer-encoding":
		return strings.Join(r.TransferEncoding, ",")
	}
	for i := range values {
		values[i] = strings.Join(strings.Fields(values[i]), " ")
	}
	return strings.Join(values, ",")
}

func canonicalQuery(raw string) (string, error) {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return "", fmt.Errorf("invalid query in a signed request: %w", err)
	}
	var pairs [][2]string
	for name, values := range query {
		for _, value := range values {
			pairs = append(pairs, [2]string{escape(name), escape(value)})
		}
	}
	slices.SortFunc(pairs, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	out := make([]string, len(pairs))
	for i, pair := range pairs {
		out[i] = pair[0] + "=" + pair[1]
	}
	return strings.Join(out, "&"), nil
}

// escape percent-encodes all but the unreserved characters of RFC 3986.
func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

func hash(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
