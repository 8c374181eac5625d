package node

import (
	"errors"
	"fmt"
	"os"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/wal"
)

// EncryptionConfig is encryption at rest of the log, and of the files that hold its content.
type EncryptionConfig struct {
	// Encrypt new records and snapshots; requires a key. Adds 32 bytes per record. With `false`, the keys only decrypt.
	Enabled *bool `yaml:"enabled" zero:"on if a key is set"`
	// File with one key per line; keep it outside `node.data`. Keys are 32 bytes in base64 or hexadecimal (`openssl rand
	// -base64 32`), and `#` starts a comment. The first key encrypts; all keys decrypt.
	KeyFile string `yaml:"key_file" zero:"none"`
	// Comma-separated keys, which follow those in `key_file`.
	Key string `yaml:"key" zero:"none"`
}

func (c *EncryptionConfig) enabled() bool {
	if c.Enabled != nil {
		return *c.Enabled
	}
	return c.KeyFile != "" || c.Key != ""
}

// Keys reads the operator keys.
func (c *EncryptionConfig) Keys() ([]wal.Key, error) {
	var text string
	if c.KeyFile != "" {
		b, err := os.ReadFile(c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("read wal.encryption.key_file: %w", err)
		}
		if text = string(b) + "\n"; len(b) == 0 {
			return nil, fmt.Errorf("wal.encryption.key_file %s is empty: generate a key with head -c 32 /dev/urandom | base64", c.KeyFile)
		}
	}
	keys, err := wal.ParseKeys(text + c.Key)
	if err != nil {
		return nil, fmt.Errorf("wal.encryption: %w", err)
	}
	if c.enabled() && len(keys) == 0 {
		return nil, errors.New("wal.encryption.enabled needs a key: set wal.encryption.key_file or SLUICE_WAL_ENCRYPTION_KEY")
	}
	return keys, nil
}

func (c *EncryptionConfig) validate() error {
	if c.enabled() && c.KeyFile == "" && c.Key == "" {
		return errors.New("needs a key: set wal.encryption.key_file or SLUICE_WAL_ENCRYPTION_KEY")
	}
	_, err := wal.ParseKeys(c.Key)
	return err
}

// Keyring has the operator keys for files other than the log. It encrypts if encryption is enabled.
func (c *EncryptionConfig) Keyring() (*atrest.Keyring, error) {
	keys, err := c.Keys()
	ring := make([]atrest.Key, len(keys))
	for i, k := range keys {
		ring[i] = atrest.Key{ID: k.ID(), Secret: k}
	}
	return atrest.NewKeyring(ring, c.enabled()), err
}

func (n *node) openKeyring() (err error) {
	n.keyring, err = n.cfg.WAL.Encryption.Keyring()
	return err
}
