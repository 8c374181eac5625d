package userfile

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/passhash"
)

// Hashes of the password "secret" with the salt "pepper", from coreutils and Python.
const (
	sha256Suffix = "37ed63206cdbaf3f6675549dadf40ba61f411d59ec57ec7c12e439a317d5d39b"
	md5Prefix    = "afcd70a1438b9b8ce9be72e89ca602a8"
	shaUnsalted  = "e5e9fa1ba31ecd1ae84f75caaa474f3a663f05f4"
	pbkdf2SHA256 = "080ce927c065b5f05223d0f4f9a72ed4e5125cae79d8dda413aabe9e989d1dc2"
	bcryptHash   = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"

	mosquittoHash = "$7$101$Saf7JJojzJxRvuRg$tsoFxpRyD8oyFXxBZQW6hcyo4eB7t9bUv9sgtWfa6moWT+7hoitPqYvgpB4HPBEbAFPipVsKudNC+EihMov5tg=="
)

func csvOf(hash string) []byte {
	return []byte("user_id,password_hash,salt,is_superuser\r\nm1," + hash + ",pepper,true\r\n")
}

// backupOf returns an archive with one record, after an item that is none.
func backupOf(group, hash string, configs ...string) []byte {
	name := func(s string) string { return string([]byte{tagSmallUTF8, byte(len(s))}) + s }
	text := func(s string) string {
		return string(binary.BigEndian.AppendUint32([]byte{tagBinary}, uint32(len(s)))) + s
	}
	table := []byte(logHeader + "cXM\x0b")
	for _, term := range []string{
		"\x83h\x03" + name("schema") + name(usersTable) + "j",
		"\x83h\x05" + name(usersTable) + "h\x02" + name(group) + text("m1") + text(hash) + text("pepper") + name("true"),
	} {
		table = binary.BigEndian.AppendUint32(table, uint32(len(term)))
		table = append(table, itemMagic+term...)
	}
	var out bytes.Buffer
	packed := gzip.NewWriter(&out)
	archive := tar.NewWriter(packed)
	archive.WriteHeader(&tar.Header{Name: "emqx-export-1/mnesia/" + usersTable, Size: int64(len(table))})
	archive.Write(table)
	for _, config := range configs {
		archive.WriteHeader(&tar.Header{Name: "emqx-export-1/cluster.hocon", Size: int64(len(config))})
		archive.Write([]byte(config))
	}
	archive.Close()
	packed.Close()
	return out.Bytes()
}

func TestUsersOfEMQXKeepTheirPasswords(t *testing.T) {
	usual := Hashing{Name: "sha256", SaltPosition: "suffix"}
	for _, c := range []struct {
		data    []byte
		hashing Hashing
	}{
		{csvOf(sha256Suffix), usual},
		{csvOf(strings.ToUpper(sha256Suffix)), usual},
		{csvOf(md5Prefix), Hashing{Name: "md5", SaltPosition: "prefix"}},
		{csvOf(shaUnsalted), Hashing{Name: "sha", SaltPosition: "disable"}},
		{csvOf(pbkdf2SHA256), Hashing{Name: "pbkdf2-sha256", Iterations: 4096}},
		{csvOf(bcryptHash), Hashing{}},
		{csvOf("secretpepper"), Hashing{Name: "plain", SaltPosition: "suffix"}},
		{[]byte(`[{"user_id":"m1","password_hash":"` + sha256Suffix + `","salt":"pepper","is_superuser":true}]`), usual},
		{backupOf("mqtt:global", sha256Suffix), usual},
	} {
		users, err := Read(Detect(c.data), c.data, c.hashing)
		if err != nil || len(users) != 1 || users[0].Problem != nil || users[0].Name != "m1" || !users[0].Superuser {
			t.Fatalf("%q: got %+v, %v", c.data, users, err)
		}
		if h, err := passhash.Parse(users[0].Hash); users[0].Password != "secret" && (err != nil || !h.Matches("secret")) {
			t.Errorf("%q: the password does not match %+v: %v", c.data, users[0], err)
		}
	}
}

func TestTheAlgorithmIsNotGuessed(t *testing.T) {
	for _, hashing := range []Hashing{{}, {Name: "sha256"}, {Name: "pbkdf2-sha256"}} {
		if _, err := Read(EMQXCSV, csvOf(sha256Suffix), hashing); err == nil {
			t.Errorf("%+v is accepted", hashing)
		}
	}
}

func TestRecordsThatCannotBeTranslatedAreNamed(t *testing.T) {
	lines := []string{"# comment", "good:" + mosquittoHash, "plain:hunter2", "two words:" + mosquittoHash, "twice:" + mosquittoHash, "twice:" + mosquittoHash, "hunter2"}
	for want, data := range map[string][]byte{
		"line 3;line 4;line 5;line 6;line 7;": []byte(strings.Join(lines, "\r\n")),
		"line 2;":                             csvOf(md5Prefix),
		"record 1;":                           backupOf("stomp:global", sha256Suffix),
	} {
		users, err := Read(Detect(data), data, Hashing{Name: "sha256", SaltPosition: "suffix"})
		got := ""
		for _, u := range users {
			if u.Problem != nil && !strings.Contains(u.Problem.Error(), "hunter2") {
				got += u.Where + ";"
			}
		}
		if got != want || err != nil {
			t.Errorf("%q: got problems in %q and %v, want %q", data, got, err, want)
		}
	}
}

func TestListsOfDevicesAreNoFilesOfABroker(t *testing.T) {
	for _, text := range []string{"device,password\nm1,x\n", "device_id,user_id,password\n", "device,password_hash\nm:1," + mosquittoHash + "\n", ""} {
		if format := Detect([]byte(text)); format != Other {
			t.Errorf("%q has the format %d", text, format)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(csvOf(sha256Suffix))
	f.Add([]byte("m1:" + mosquittoHash))
	f.Add([]byte(logHeader + "cXM\x0b\x00\x00\x00\x03bWLA\x83h\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		readTable(data)
		for _, format := range []Format{Mosquitto, EMQXCSV, EMQXJSON} {
			users, _ := Read(format, data, Hashing{Name: "sha256", SaltPosition: "suffix"})
			for _, u := range users {
				if u.Problem == nil && (u.Hash == "") == (u.Password == "") {
					t.Errorf("%q gives %+v", data, u)
				}
			}
		}
	})
}

func TestTheSaltPositionMustAgreeWithTheBackup(t *testing.T) {
	const builtIn = "authentication = [{backend = built_in_database, password_hash_algorithm {name = sha256, salt_position = %s}}]\n"
	const external = "{backend = mysql, password_hash_algorithm {name = sha256, salt_position = prefix}}\n"
	for config, refused := range map[string]bool{
		fmt.Sprintf(builtIn, "prefix"):            true,
		fmt.Sprintf(builtIn, `"disable"`):         true,
		fmt.Sprintf(builtIn, "suffix"):            false,
		external + fmt.Sprintf(builtIn, "suffix"): false,
	} {
		_, err := Read(EMQXBackup, backupOf("mqtt:global", sha256Suffix, config), Hashing{Name: "sha256", SaltPosition: "suffix"})
		if (err != nil) != refused {
			t.Errorf("%s: got %v", config, err)
		}
	}
}
