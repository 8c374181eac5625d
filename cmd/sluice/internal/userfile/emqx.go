package userfile

import (
	"bytes"
	"encoding/csv"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/passhash"
)

// Hashing is EMQX's password_hash_algorithm, which its records do not state. The zero value suits only bcrypt.
type Hashing struct {
	Name         string // plain, md5, sha, sha256, sha512, bcrypt or pbkdf2-FUNCTION
	SaltPosition string // prefix, suffix or disable
	Iterations   int    // of PBKDF2
}

// emqxUser is a record of the built-in database.
type emqxUser struct {
	ID        string `json:"user_id"`
	Hash      string `json:"password_hash"`
	Salt      string `json:"salt"`
	Password  string `json:"password"`
	Superuser any    `json:"is_superuser"`

	where   string
	problem error
}

func readEMQX(format Format, data []byte, hashing Hashing) ([]User, error) {
	read := map[Format]func([]byte) ([]emqxUser, error){EMQXCSV: readCSV, EMQXJSON: readJSON, EMQXBackup: readBackup}[format]
	records, err := read(data)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(records, func(r emqxUser) bool { return r.Hash != "" && !isBcrypt(r.Hash) }) {
		if err := hashing.check(); err != nil {
			return nil, err
		}
		if err := hashing.checkSaltPosition(data); err != nil {
			return nil, err
		}
	}
	users := make([]User, len(records))
	for i, r := range records {
		users[i] = User{Where: r.where, Name: r.ID, Problem: r.problem}
		users[i].Superuser, _ = strconv.ParseBool(fmt.Sprint(r.Superuser)) // anything else is false
		if r.problem == nil {
			users[i].Problem = hashing.translate(&r, &users[i])
		}
	}
	return users, nil
}

func isBcrypt(hash string) bool { return strings.HasPrefix(hash, "$2") }

func (h Hashing) iterated() bool { return strings.HasPrefix(h.Name, "pbkdf2-") }

func (h Hashing) check() error {
	switch {
	case h.Name == "":
		return errors.New("EMQX's records do not name their algorithm: copy it from password_hash_algorithm, for example --hash sha256 --salt-position suffix")
	case h.iterated() && h.Iterations == 0:
		return fmt.Errorf("--hash %s needs --iterations", h.Name)
	case !h.iterated() && h.Name != "bcrypt" && h.SaltPosition == "":
		return fmt.Errorf("--hash %s needs --salt-position prefix, suffix or disable", h.Name)
	}
	return nil
}

// translate sets the hash or the password of u.
func (h Hashing) translate(r *emqxUser, u *User) error {
	salt := r.Salt
	if h.SaltPosition == "disable" && !h.iterated() {
		salt = ""
	}
	switch {
	case r.Hash == "" && r.Password != "":
		u.Password = r.Password
		return nil
	case r.Hash == "":
		return errors.New("the record has no password_hash")
	case h.Name == "plain":
		return h.unsalt(r.Hash, salt, u)
	case h.Name == "bcrypt", isBcrypt(r.Hash):
		u.Hash = r.Hash
		return nil
	}
	sum, err := hex.DecodeString(r.Hash)
	if err != nil {
		return errors.New("password_hash is not hexadecimal")
	}
	parameter := "suffix"
	if h.iterated() {
		parameter = strconv.Itoa(h.Iterations)
	} else if h.SaltPosition == "prefix" {
		parameter = "prefix"
	}
	u.Hash = passhash.Format(h.Name, parameter, []byte(salt), sum)
	return nil
}

// unsalt takes the password from a record of the algorithm plain, which only joins it with the salt.
func (h Hashing) unsalt(joined, salt string, u *User) error {
	cut := strings.CutSuffix
	if h.SaltPosition == "prefix" {
		cut = strings.CutPrefix
	}
	password, found := cut(joined, salt)
	if !found || password == "" {
		return errors.New("password_hash is not a plain password with its salt: check --hash and --salt-position")
	}
	u.Password = password
	return nil
}

func readJSON(data []byte) ([]emqxUser, error) {
	var elements []json.RawMessage
	if err := json.Unmarshal(data, &elements); err != nil {
		return nil, fmt.Errorf("read users: %w", err)
	}
	records := make([]emqxUser, len(elements))
	for i, element := range elements {
		records[i].where = fmt.Sprintf("record %d", i+1)
		if json.Unmarshal(element, &records[i]) != nil {
			records[i].problem = errors.New("user_id, password_hash and salt must be strings")
		}
	}
	return records, nil
}

func readCSV(data []byte) (records []emqxUser, err error) {
	r := csv.NewReader(bytes.NewReader(data))
	r.TrimLeadingSpace = true
	header, err := r.Read()
	if err != nil {
		return nil, fmt.Errorf("read the header: %w", err)
	}
	for {
		cells, err := r.Read()
		if err == io.EOF {
			return records, nil
		}
		if err != nil && !errors.Is(err, csv.ErrFieldCount) {
			return nil, err
		}
		cell := func(name string) string {
			if i := slices.Index(header, name); i >= 0 && i < len(cells) {
				return cells[i]
			}
			return ""
		}
		line, _ := r.FieldPos(0)
		record := emqxUser{
			ID: cell("user_id"), Hash: cell("password_hash"), Salt: cell("salt"), Password: cell("password"),
			Superuser: cell("is_superuser"), where: fmt.Sprintf("line %d", line),
		}
		if err != nil {
			record.problem = fmt.Errorf("found %d fields, the header has %d", len(cells), len(header))
		}
		records = append(records, record)
	}
}
