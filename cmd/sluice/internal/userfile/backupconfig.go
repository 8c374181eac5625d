package userfile

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"regexp"
	"strings"
)

const configBytesMax = 16 << 20

var saltSetting = regexp.MustCompile(`salt_position"?\s*[=:]\s*"?(\w+)`)

// checkSaltPosition compares a flag with the configuration in an EMQX backup. With the wrong one, no user could log in.
// The configuration is not parsed, so it decides only if it has one authenticator with a hash algorithm.
func (h Hashing) checkSaltPosition(backup []byte) error {
	config := backupConfig(backup)
	found := saltSetting.FindStringSubmatch(config)
	if found == nil || h.SaltPosition == "" || h.iterated() || found[1] == h.SaltPosition {
		return nil
	}
	if strings.Count(config, "password_hash_algorithm") != 1 || !strings.Contains(config, "built_in_database") {
		return nil
	}
	return fmt.Errorf("--salt-position is %s, but cluster.hocon in the backup has %.20s", h.SaltPosition, found[1])
}

// backupConfig returns "" if the backup has no readable configuration. readBackup reports damage.
func backupConfig(backup []byte) string {
	in, err := gzip.NewReader(bytes.NewReader(backup))
	if err != nil {
		return ""
	}
	archive := tar.NewReader(in)
	for {
		entry, err := archive.Next()
		if err != nil {
			return ""
		}
		if strings.HasSuffix(entry.Name, "/cluster.hocon") {
			text, _ := io.ReadAll(io.LimitReader(archive, configBytesMax))
			return string(text)
		}
	}
}
