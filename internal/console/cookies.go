package console

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// What a cookie is for.
const (
	loginCookie  = "login"
	noticeCookie = "notice"
)

const (
	partBytes = 3800 // browsers drop a cookie of more than 4,096 bytes, with its name, and say nothing
	partsMax  = 4
	// sealedBytesMax fits into them; a JWT with 200 groups does.
	sealedBytesMax = 11_000
)

// cookies are sealed, because a browser sends them to every port of a host: another server there learns no token. The first key seals.
type cookies []cookieKey

type cookieKey struct {
	tag  string
	aead cipher.AEAD
}

func newCookies(secrets []string) (out cookies, err error) {
	for _, secret := range secrets {
		if secret == "" {
			continue
		}
		key, err := hkdf.Key(sha256.New, []byte(secret), nil, "sluice console cookies 1", 36)
		if err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key[:32])
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		out = append(out, cookieKey{tag: fmt.Sprintf("%x", key[32:]), aead: aead})
	}
	return out, nil
}

func (k *cookieKey) name(purpose string, part int) string {
	return fmt.Sprintf("sluice-%s-%s-%d", k.tag, purpose, part)
}

// set replaces the cookie of a purpose with one of at most sealedBytesMax.
func (c cookies) set(w http.ResponseWriter, r *http.Request, purpose, text string, end time.Time) {
	c.remove(w, r, purpose)
	value := c.seal(purpose, text, end)
	for part := 0; value != ""; part++ {
		n := min(len(value), partBytes)
		setCookie(w, r, c[0].name(purpose, part), value[:n], int(end.Sub(clock.Now()).Round(time.Second).Seconds()))
		value = value[n:]
	}
}

func (c cookies) get(r *http.Request, purpose string, now time.Time) (text string, ok bool) {
	for _, k := range c {
		var value strings.Builder
		for part := range partsMax {
			if cookie, err := r.Cookie(k.name(purpose, part)); err == nil {
				value.WriteString(cookie.Value)
			}
		}
		if text, ok := c.open(purpose, value.String(), now); ok {
			return text, true
		}
	}
	return "", false
}

func (c cookies) seal(purpose, text string, end time.Time) string {
	plain := append(binary.BigEndian.AppendUint64(nil, uint64(end.Unix())), text...)
	return base64.RawURLEncoding.EncodeToString(c[0].aead.Seal(nil, nil, plain, []byte(purpose)))
}

func (c cookies) open(purpose, value string, now time.Time) (text string, ok bool) {
	sealed, err := base64.RawURLEncoding.DecodeString(value)
	if err != nil {
		return "", false
	}
	for _, k := range c {
		plain, err := k.aead.Open(nil, nil, sealed, []byte(purpose))
		if err == nil && len(plain) >= 8 && now.Unix() < int64(binary.BigEndian.Uint64(plain)) {
			return string(plain[8:]), true
		}
	}
	return "", false
}

func (c cookies) remove(w http.ResponseWriter, r *http.Request, purpose string) {
	for _, k := range c {
		for part := range partsMax {
			if cookie, err := r.Cookie(k.name(purpose, part)); err == nil {
				setCookie(w, r, cookie.Name, "", -1)
			}
		}
	}
}

// setCookie is Lax, so that a link in an alert opens its page and not the login.
func setCookie(w http.ResponseWriter, r *http.Request, name, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: overTLS(r), SameSite: http.SameSiteLaxMode})
}

// overTLS reports whether the browser speaks TLS, be it to a proxy. Who lies about it harms only their own login.
func overTLS(r *http.Request) bool {
	return r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://") || r.Header.Get("X-Forwarded-Proto") == "https"
}
