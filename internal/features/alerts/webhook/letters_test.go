package webhook

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
)

func TestDeadLettersAreEncryptedAndReadBack(t *testing.T) {
	keys := atrest.NewKeyring([]atrest.Key{{ID: "0123456789abcdef"}}, true)
	l := letters{path: filepath.Join(t.TempDir(), "dead")}
	for _, reason := range []string{"plain marker", "secret marker"} {
		if err := l.put(&deadLetter{Reason: reason}); err != nil {
			t.Fatal(err)
		}
		l.keys = keys
	}
	file, err := os.ReadFile(l.path)
	if err != nil || bytes.Contains(file, []byte("secret marker")) {
		t.Fatalf("on disk: %s, %v", file, err)
	}
	var out strings.Builder
	if err := DecryptDeadLetters(&out, bytes.NewReader(file), keys); err != nil || strings.Count(out.String(), " marker") != 2 {
		t.Errorf("decrypted: %s, %v", &out, err)
	}
	if err := DecryptDeadLetters(io.Discard, bytes.NewReader(file), nil); !errors.Is(err, atrest.ErrKey) {
		t.Errorf("without the key: %v", err)
	}
}
