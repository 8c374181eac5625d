package secretbox

import (
	"encoding/json"
	"strings"
)

type whole struct {
	Sealed []byte `json:"sealed"`
}

// IsWhole reports whether a document is the result of SealWhole.
func IsWhole(document string) bool {
	return strings.HasPrefix(document, `{"sealed":"`) && strings.Count(document, `"`) == 4
}

// SealWhole returns a document whose only member is the encrypted text.
func (k Keyring) SealWhole(text string) (string, error) {
	sealed, err := k.Seal([]byte(text))
	if err != nil {
		return "", err
	}
	document, err := json.Marshal(whole{sealed})
	return string(document), err
}

// OpenWhole decrypts the result of SealWhole, and returns any other document unchanged.
func (k Keyring) OpenWhole(document string) (string, error) {
	if !IsWhole(document) {
		return document, nil
	}
	var w whole
	if err := json.Unmarshal([]byte(document), &w); err != nil {
		return "", err
	}
	text, err := k.Open(w.Sealed)
	return string(text), err
}
