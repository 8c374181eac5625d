package atrest

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

var (
	oldKey = Key{ID: strings.Repeat("a", idBytes), Secret: [32]byte{1}}
	newKey = Key{ID: strings.Repeat("b", idBytes), Secret: [32]byte{2}}
)

func ring(keys ...Key) *Keyring { return NewKeyring(keys, true) }

func TestStreamRoundTripsAndRejectsChanges(t *testing.T) {
	for _, size := range []int{0, 1, chunkBytes - 1, chunkBytes, chunkBytes + 1, 3 * chunkBytes} {
		plain := bytes.Repeat([]byte("marker"), size)[:size]
		sealed, err := ring(oldKey).Seal(plain)
		if err != nil || bytes.Contains(sealed, []byte("marker")) || KeyID(sealed) != oldKey.ID {
			t.Fatalf("%d bytes are not encrypted: %v", size, err)
		}
		r, told, err := ring(newKey, oldKey).NewReader(bytes.NewReader(sealed), int64(len(sealed)))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, plain) || told != int64(size) {
			t.Errorf("%d bytes: read %d, size %d, %v", size, len(got), told, err)
		}
		for _, other := range []*Keyring{nil, ring(newKey)} {
			if _, err := other.Open(sealed); !errors.Is(err, ErrKey) || !strings.Contains(err.Error(), oldKey.ID) {
				t.Errorf("%d bytes with %v: %v, want ErrKey with the id", size, other, err)
			}
		}
		flipped := bytes.Clone(sealed)
		flipped[HeaderBytes] ^= 1
		for name, changed := range map[string][]byte{"flipped": flipped, "cut": sealed[:len(sealed)-tagBytes], "extended": append(bytes.Clone(sealed), 0)} {
			if _, err := ring(oldKey).Open(changed); err == nil || errors.Is(err, ErrKey) {
				t.Errorf("%d bytes, %s: %v", size, name, err)
			}
		}
	}
}

func TestTempFileIsEncryptedAndReadAtAnyOffset(t *testing.T) {
	f, err := CreateTemp(t.TempDir(), "spill-*")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	plain := bytes.Repeat([]byte("a marker of 23 bytes.. "), 20)
	for at := 0; at < len(plain); at += 23 {
		if _, err := f.WriteAt(plain[at:at+23], int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	for at := range plain {
		got := make([]byte, len(plain)-at)
		if _, err := f.ReadAt(got, int64(at)); err != nil || !bytes.Equal(got, plain[at:]) {
			t.Fatalf("at %d: %q, %v", at, got, err)
		}
	}
	if raw, err := io.ReadAll(f.file); err != nil || len(raw) != len(plain) || bytes.Contains(raw, []byte("marker")) {
		t.Errorf("on disk: %q, %v", raw, err)
	}
}

func FuzzOpen(f *testing.F) {
	sealed, _ := ring(oldKey).Seal([]byte("marker"))
	f.Add(sealed)
	f.Add(sealed[:HeaderBytes])
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := ring(oldKey).Open(data); err == nil && KeyID(data) != "" && string(got) != "marker" {
			t.Errorf("forged %q", got)
		}
	})
}
