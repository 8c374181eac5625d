package secretbox

import (
	"encoding/json"
	"errors"
	"testing"
)

func TestResealMovesADocumentToTheFirstSecret(t *testing.T) {
	type document struct {
		Name   string `json:"name"`
		Sealed []byte `json:"sealed"`
	}
	sealed, err := Keyring{"old"}.Seal([]byte("password"))
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(document{"ops", sealed})
	if same, err := (Keyring{"old", "new"}).Reseal(string(text)); err != nil || same != string(text) {
		t.Errorf("a current document became %s, %v", same, err)
	}
	if same, err := (Keyring{"new", ""}).Reseal(string(text)); !errors.Is(err, ErrKey) || same != string(text) {
		t.Errorf("without its secret: %s, %v", same, err)
	}
	moved, err := Keyring{"new", "", "old"}.Reseal(string(text))
	var got document
	if err := errors.Join(err, json.Unmarshal([]byte(moved), &got)); err != nil {
		t.Fatal(err)
	}
	if plain, err := (Keyring{"new"}).Open(got.Sealed); err != nil || string(plain) != "password" || got.Name != "ops" {
		t.Errorf("%s opens as %q, %v", moved, plain, err)
	}
}
