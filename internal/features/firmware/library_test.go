package firmware

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device"
)

// alone is the settings and the nodes of a cluster of one.
type alone struct {
	blob.Peers
	*Library
	texts map[string]map[string]string
	key   ed25519.PrivateKey
}

func (*alone) Nodes() []blob.Node                                       { return []blob.Node{{Self: true}} }
func (c *alone) Texts(_ context.Context, kind string) map[string]string { return c.texts[kind] }

func (c *alone) Change(_ context.Context, kind, name string, edit func(string) (string, error)) error {
	text, err := edit(c.texts[kind][name])
	if err != nil {
		return err
	}
	texts := map[string]string{}
	maps.Copy(texts, c.texts[kind])
	if texts[name] = text; text == "" {
		delete(texts, name)
	}
	c.texts[kind] = texts
	return errors.Join(c.UseKeys(c.texts[KeysKind]), c.UseArtefacts(c.texts[ArtefactsKind]))
}

func newAlone(t *testing.T) *alone {
	c := &alone{texts: map[string]map[string]string{}}
	files, err := blob.New(slog.New(slog.DiscardHandler), blob.Config{Dir: "fw", Room: func(int64) error { return nil }}, vfs.NewMem(), c, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.Library = NewLibrary(Config{OwnURL: "http://node", Secrets: []string{"new", "old"}}, c, files)
	c.trust(t, "release")
	return c
}

func (c *alone) trust(t *testing.T, name string) {
	private, public, _ := NewKey()
	c.key, _ = ParsePrivateKey(private)
	if _, err := c.AddKey(t.Context(), manifest.Key{Name: name, PEM: string(public)}); err != nil {
		t.Fatal(err)
	}
}

func (c *alone) signed(model, version, content string) manifest.Artefact {
	sum := sha256.Sum256([]byte(content))
	m := manifest.Manifest{Model: model, Version: version, Size: int64(len(content)), SHA256: hex.EncodeToString(sum[:])}
	return manifest.Artefact{Manifest: m, Signature: m.Sign(c.key)}
}

func (c *alone) upload(t *testing.T, model, version, content string) *manifest.Artefact {
	t.Helper()
	a, err := c.Upload(t.Context(), c.signed(model, version, content), strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestWhatIsNotSignedAsItIsIsRefusedUnread(t *testing.T) {
	c := newAlone(t)
	c.upload(t, "lamp", "1", "one")
	for want, change := range map[string]func(*manifest.Artefact){
		"none of the 1 trusted keys":            func(a *manifest.Artefact) { a.Version = "3" },
		"matches none of":                       func(a *manifest.Artefact) { a.Model = "pump" },
		"signature is 0":                        func(a *manifest.Artefact) { a.Signature = nil },
		`model "../x"`:                          func(a *manifest.Artefact) { a.Model = "../x" },
		"is 0 bytes":                            func(a *manifest.Artefact) { a.Size = 0 },
		"64 lower-case":                         func(a *manifest.Artefact) { a.SHA256 = "ab" },
		"file name":                             func(a *manifest.Artefact) { a.File = `a"b` },
		"not a JSON object":                     func(a *manifest.Artefact) { a.Document = `{"size":${syze}}` },
		"already exists with different content": func(a *manifest.Artefact) { *a = c.signed("lamp", "1", "other") },
	} {
		a := c.signed("lamp", "2", "two")
		change(&a)
		_, err := c.Upload(t.Context(), a, iotest.ErrReader(errors.New("it was read")))
		if !errors.Is(err, device.ErrInvalid) && !errors.Is(err, manifest.ErrConflict) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := c.Upload(t.Context(), c.signed("lamp", "2", "two"), strings.NewReader("owt")); !errors.Is(err, device.ErrInvalid) || len(c.List(t.Context())) != 1 {
		t.Errorf("other bytes: %v, %d artefacts", err, len(c.List(t.Context())))
	}
}

func TestTrustEndsWithTheKeyAndComesBackWithAnother(t *testing.T) {
	c := newAlone(t)
	a := c.upload(t, "lamp", "1", "one")
	if err := c.RemoveKey(t.Context(), "release"); err != nil || c.Stream(a.Stream) != nil || c.Known("lamp/1").Trusted() == nil {
		t.Fatalf("%v; it is still served: %+v", err, c.Known("lamp/1"))
	}
	c.trust(t, "release") // the same name vouches for nothing
	if c.Known("lamp/1").Trusted() == nil {
		t.Error("another key of the same name counts")
	}
	if c.upload(t, "lamp", "1", "one"); c.Stream(a.Stream) == nil {
		t.Error("signed again, it is not served")
	}
}

func TestALinkOpensOneArtefactForADay(t *testing.T) {
	c, now := newAlone(t), time.Now()
	a, other := c.upload(t, "lamp mk 2", "1.0+b7", "one"), c.upload(t, "lamp mk 2", "2", "two")
	var document struct{ URL string }
	if err := json.Unmarshal(c.Expand(a.JobDocument(), now), &document); err != nil {
		t.Fatal(err)
	}
	u, _ := url.Parse(document.URL)
	token := u.Query().Get("token")
	if u.Path != "/firmware/files/lamp mk 2/1.0+b7/firmware.bin" || c.CheckLink(a, token, now.Add(LinkLife-time.Second)) != nil {
		t.Errorf("%s does not open it", u)
	}
	for _, err := range []error{c.CheckLink(other, token, now), c.CheckLink(a, "9"+token, now), c.CheckLink(a, "", now), c.CheckLink(a, token, now.Add(LinkLife+time.Second))} {
		if !errors.Is(err, ErrLink) {
			t.Errorf("%v, want ErrLink", err)
		}
	}
	if c.cfg.Secrets = []string{"newer", "new"}; c.CheckLink(a, token, now) != nil {
		t.Error("a link ends while the secret of the cluster is changed")
	}
}

func TestPlaceholdersOfAWS(t *testing.T) {
	c, now := newAlone(t), time.Now()
	c.upload(t, "lamp", "1.1", "one")
	c.upload(t, "lamp", "1.2", "two")
	got := string(c.Expand([]byte(`{"u":"${aws:iot:s3-presigned-url:https://s3.example/b/1.2/firmware.bin}"}`), now))
	if !strings.HasPrefix(got, `{"u":"http://node/firmware/files/lamp/1.2/firmware.bin?token=`) || len(c.Troubles(now)) > 0 {
		t.Errorf("got %s, troubles %q", got, c.Troubles(now))
	}
	const unclear = `{"u":"${aws:iot:s3-presigned-url:https://s3.example/b/firmware.bin}"}`
	if got := string(c.Expand([]byte(unclear), now)); got != unclear || len(c.Troubles(now)) != 1 {
		t.Errorf("of two, got %s, troubles %q", got, c.Troubles(now))
	}
}

func TestAKeyNamesAVersionAsAWhole(t *testing.T) {
	c := newAlone(t)
	for _, name := range []string{"lamp/1", "lamp/1.1", "lamp/2+b7", "pump/1", "pump/3"} {
		model, version, _ := strings.Cut(name, "/")
		c.upload(t, model, version, name)
	}
	for folder, want := range map[string]string{
		"lamp/1.1": "lamp/1.1", "lamp/v1": "lamp/1", "pump_v1": "pump/1", "lamp-1.1": "lamp/1.1", "3": "pump/3", "2%2Bb7": "lamp/2+b7",
		"lamp/1.10": "", "lamp/1.1-rc1": "", "lamp/11": "", "lamp": "", "lamp/3": "", "1": "", "lamp2/1": "",
	} {
		got := ""
		if a := c.catalog().byKey("https://s3.us-east-1.example/fw-1/" + folder + "/firmware.bin"); a != nil {
			got = a.Name()
		}
		if got != want {
			t.Errorf("%s leads to %q, want %q", folder, got, want)
		}
	}
}
