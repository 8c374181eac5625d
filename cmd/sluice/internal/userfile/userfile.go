package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/passhash"
	"github.com/sluice-iot/sluice/telemetry"
)

// Format is the kind of a file.
type Format int

// The formats.
const (
	Other Format = iota
	Mosquitto
	EMQXCSV
	EMQXJSON
	EMQXBackup
)

// User is one record. Unless Problem is set, it has either Hash or Password.
type User struct {
	Where     string // such as "line 3"
	Name      string
	Hash      string // for package passhash
	Password  string
	Superuser bool
	Problem   error
}

var (
	mosquittoLine = regexp.MustCompile(`(?m)^[^:,;"\n]+:[ \t]*\$(6|7|argon2id)\$[^\s,;]*[^\s;]*\s*$`)
	emqxHeader    = regexp.MustCompile(`^[^\n]*\buser_id\b`)
	deviceHeader  = regexp.MustCompile(`(?i)^[^\n]*\b(device|thing|client_?id|id|name)(_id|_name)?\b`)
	emqxField     = regexp.MustCompile(`^\s*\[\s*\{[^}]*"user_id"`)
)

const byteOrderMark = "\ufeff"

// Detect tells the format from the beginning of a file.
func Detect(head []byte) Format {
	head = bytes.TrimPrefix(head, []byte(byteOrderMark))
	switch {
	case isBackup(head):
		return EMQXBackup
	case emqxField.Match(head):
		return EMQXJSON
	case mosquittoLine.Match(head):
		return Mosquitto
	case emqxHeader.Match(head) && !deviceHeader.Match(head):
		return EMQXCSV
	}
	return Other
}

// Read returns all records. The error concerns the whole file.
func Read(format Format, data []byte, hashing Hashing) (users []User, err error) {
	data = bytes.TrimPrefix(data, []byte(byteOrderMark))
	if format == Mosquitto {
		users = readMosquitto(string(data))
	} else if users, err = readEMQX(format, data, hashing); err != nil {
		return nil, err
	}
	if len(users) == 0 {
		return nil, errors.New("the file has no users")
	}
	first := map[string]*User{}
	for i := range users {
		u := &users[i]
		if u.Problem == nil {
			u.Problem = u.check()
		}
		if earlier := first[u.Name]; earlier == nil {
			first[u.Name] = u
		} else if u.Name != "" { // the broker uses only one of them
			earlier.Problem = fmt.Errorf("user %.130q appears again on %s", u.Name, u.Where)
			u.Problem = fmt.Errorf("user %.130q already appears on %s", u.Name, earlier.Where)
		}
	}
	return users, nil
}

func (u *User) check() error {
	if !telemetry.ValidDeviceID(u.Name) {
		return fmt.Errorf("user name %.130q must have 1 to %d letters, digits or . _ : @ = ~ -", u.Name, telemetry.DeviceIDBytesMax)
	}
	if u.Password != "" {
		return nil
	}
	_, err := passhash.Parse(u.Hash)
	return err
}

func readMosquitto(text string) (users []User) {
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		u := User{Where: fmt.Sprintf("line %d", i+1)}
		name, hash, found := strings.Cut(line, ":")
		hash = strings.TrimSpace(hash)
		if found {
			u.Name = strings.TrimSpace(name)
		}
		if strings.HasPrefix(hash, "$6$") || strings.HasPrefix(hash, "$7$") {
			u.Hash = hash
		} else {
			u.Problem = errors.New("want USER:HASH, with a $6$ or $7$ hash of mosquitto_passwd")
		}
		users = append(users, u)
	}
	return users
}
