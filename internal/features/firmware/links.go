package firmware

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
)

const (
	// LinkLife is how long a link can be used to begin or resume a download: a slow device needs hours for a large file.
	LinkLife = 24 * time.Hour
	// FilesPath is where links lead; MODEL/VERSION/FILE?token= follows.
	FilesPath = "/firmware/files/"
)

// ErrLink is wrapped where a link is not one of the cluster, or too old.
var ErrLink = errors.New("link is not valid")

// Link is the address at which whoever has it gets an artefact, from any node. base is scheme and host, unless the
// configuration has them; "" is this node.
func (l *Library) Link(base string, a *manifest.Artefact, now time.Time) string {
	return l.DeviceLink(base, "", a, now)
}

// DeviceLink is a Link that works only while [Library.Authorize] allows the device the artefact.
func (l *Library) DeviceLink(base, device string, a *manifest.Artefact, now time.Time) string {
	token := l.Token(device, a, now)
	if device != "" {
		token += "." + device
	}
	return l.Base(base) + linkFolder(a) + a.File + "?token=" + token
}

// Token is the token of a link without the device at its end, for a path that names the device already.
func (l *Library) Token(device string, a *manifest.Artefact, now time.Time) string {
	until := strconv.FormatInt(now.Add(LinkLife).Unix(), 10)
	return until + "." + seal(l.cfg.Secrets[0], a, until, device)
}

// LinkDevice is the device to which the token of a link is bound, "" for none.
func LinkDevice(token string) string {
	if parts := strings.SplitN(token, ".", 3); len(parts) == 3 {
		return parts[2]
	}
	return ""
}

// linkFolder is the path of a link up to the file name.
func linkFolder(a *manifest.Artefact) string {
	return FilesPath + url.PathEscape(a.Model) + "/" + url.PathEscape(a.Version) + "/"
}

// Base is the address at which devices reach the cluster, given the one that a device has used, if any.
func (l *Library) Base(used string) string {
	switch {
	case l.cfg.URL != "":
		return strings.TrimSuffix(l.cfg.URL, "/")
	case used != "":
		return used
	}
	return l.cfg.OwnURL
}

func seal(secret string, a *manifest.Artefact, until, device string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "sluice firmware link\n%s\n%s%s", until, a.Statement(), device)
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:16])
}

// CheckLink says why the token of a link does not open an artefact. The error wraps ErrLink. For a
// token with a [LinkDevice], the caller also calls [Library.Authorize].
func (l *Library) CheckLink(a *manifest.Artefact, token string, now time.Time) error {
	until, rest, _ := strings.Cut(token, ".")
	shown, device, _ := strings.Cut(rest, ".")
	for _, secret := range l.cfg.Secrets {
		if secret == "" || !hmac.Equal([]byte(shown), []byte(seal(secret, a, until, device))) {
			continue
		}
		if seconds, _ := strconv.ParseInt(until, 10, 64); now.Unix() > seconds {
			return manifest.Errorf(ErrLink, "the link expired at %s: request the job document again to get a new link", time.Unix(seconds, 0).UTC().Format(time.RFC3339))
		}
		return nil
	}
	return manifest.Errorf(ErrLink, "the link was not issued by this cluster: use the link from the job document unchanged")
}

var placeholder = regexp.MustCompile(`\$\{(sluice:firmware-url|aws:iot:s3-presigned-url(?:-v2)?):([^}"]+)\}`)

// Expand replaces the placeholders of a job document with links that begin now:
//
//	${sluice:firmware-url:MODEL/VERSION}
//	${aws:iot:s3-presigned-url:https://HOST/BUCKET/KEY}
//
// The second is for the artefact whose file name is the end of KEY; of several, the one whose model and version are folders of KEY.
// A placeholder that names none stays, and is among the Troubles.
func (l *Library) Expand(document []byte, now time.Time) []byte {
	return l.ExpandFor("", document, now)
}

// ExpandFor is Expand with links that are bound to a device.
func (l *Library) ExpandFor(device string, document []byte, now time.Time) []byte {
	return placeholder.ReplaceAllFunc(document, func(whole []byte) []byte {
		parts, c := placeholder.FindSubmatch(whole), l.catalog()
		name := strings.ReplaceAll(string(parts[2]), `\/`, "/")
		a := c.byName[name]
		if parts[1][0] == 'a' {
			a = c.byKey(name)
		}
		if a == nil || a.Key == "" {
			l.unresolved.Store(&unresolved{string(whole), now})
			return whole
		}
		return []byte(l.DeviceLink("", device, a, now))
	})
}

type unresolved struct {
	placeholder string
	at          time.Time
}

// byKey finds the artefact that stands for an object of S3, nil unless there is exactly one.
func (c *catalog) byKey(address string) *manifest.Artefact {
	address, _, _ = strings.Cut(address, "?")
	if u, err := url.Parse(address); err == nil {
		address = u.Path
	}
	folders := strings.Split(path.Dir(address), "/")
	var named, ofModel []*manifest.Artefact
	for _, a := range c.artefacts {
		if a.File != path.Base(address) {
			continue
		}
		named = append(named, a)
		if slices.Contains(folders, a.Model) || versionIn(a, folders, a.Model+"-", a.Model+"_") {
			ofModel = append(ofModel, a)
		}
	}
	if len(named) > 1 {
		if len(ofModel) > 0 {
			named = ofModel
		}
		named = slices.DeleteFunc(named, func(a *manifest.Artefact) bool { return !versionIn(a, folders, "", a.Model+"-", a.Model+"_") })
	}
	if len(named) != 1 {
		return nil
	}
	return named[0]
}

// versionIn reports whether the whole name of a folder is one of the prefixes, perhaps a v, and the version.
func versionIn(a *manifest.Artefact, folders []string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return slices.Contains(folders, prefix+a.Version) || slices.Contains(folders, prefix+"v"+a.Version)
	})
}
