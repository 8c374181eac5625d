package passhash

import (
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strconv"
	"strings"

	"golang.org/x/crypto/bcrypt"
)

const (
	// BytesMax bounds the text of a hash.
	BytesMax = 512

	// The limits on work allow about a second of CPU time.
	iterationsMax = 1_000_000
	bcryptCostMax = 14
	// cheapIterationsMax take less than a millisecond. Mosquitto 2.0 uses 101.
	cheapIterationsMax = 1000

	bcryptBytes = 60
	// A shorter sum would accept wrong passwords by chance.
	sumBytesMin = 16
	sumBytesMax = 128
)

var functions = map[string]func() hash.Hash{
	"md5":    md5.New,
	"sha":    sha1.New,
	"sha224": sha256.New224,
	"sha256": sha256.New,
	"sha384": sha512.New384,
	"sha512": sha512.New,
}

var errUnknown = errors.New("not a supported password hash: use Mosquitto's $6$ or $7$, or bcrypt")

// Hash is a parsed password hash.
type Hash struct {
	bcrypt     []byte // the whole text; nil for other algorithms
	function   func() hash.Hash
	iterations int // of PBKDF2; 0 for a single hash
	saltFirst  bool
	salt, sum  []byte
}

// Format returns the text of a hash. The parameter is prefix, suffix or the number of iterations.
func Format(algorithm, parameter string, salt, sum []byte) string {
	encode := base64.StdEncoding.EncodeToString
	return strings.Join([]string{"", algorithm, parameter, encode(salt), encode(sum)}, "$")
}

// Parse reads the text of a hash.
func Parse(text string) (*Hash, error) {
	parts := strings.Split(text, "$")
	if len(text) > BytesMax || len(parts) < 4 || parts[0] != "" {
		return nil, errUnknown
	}
	switch algorithm := parts[1]; {
	case algorithm == "2a", algorithm == "2b", algorithm == "2y":
		return parseBcrypt(text)
	case algorithm == "6" && len(parts) == 4:
		return parseSalted("sha512", "suffix", parts[2], parts[3])
	case len(parts) != 5:
		return nil, errUnknown
	case algorithm == "7":
		return parseSalted("pbkdf2-sha512", parts[2], parts[3], parts[4])
	default:
		return parseSalted(algorithm, parts[2], parts[3], parts[4])
	}
}

func parseBcrypt(text string) (*Hash, error) {
	cost, err := bcrypt.Cost([]byte(text))
	if err != nil || len(text) != bcryptBytes {
		return nil, errors.New("malformed bcrypt hash")
	}
	if cost > bcryptCostMax {
		return nil, fmt.Errorf("the bcrypt cost is %d, the limit is %d", cost, bcryptCostMax)
	}
	return &Hash{bcrypt: []byte(text)}, nil
}

func parseSalted(algorithm, parameter, salt, sum string) (*Hash, error) {
	name, iterated := strings.CutPrefix(algorithm, "pbkdf2-")
	h := &Hash{function: functions[name], saltFirst: parameter == "prefix"}
	if h.function == nil {
		return nil, errUnknown
	}
	var saltErr, sumErr error
	h.salt, saltErr = base64.StdEncoding.DecodeString(salt)
	h.sum, sumErr = base64.StdEncoding.DecodeString(sum)
	if saltErr != nil || sumErr != nil {
		return nil, errors.New("malformed password hash: the salt or the sum is not base64")
	}
	if iterated {
		h.iterations, _ = strconv.Atoi(parameter) // 0 after an error
		if h.iterations < 1 || h.iterations > iterationsMax {
			return nil, fmt.Errorf("the hash must have 1 to %d iterations", iterationsMax)
		}
		if len(h.sum) < sumBytesMin || len(h.sum) > sumBytesMax {
			return nil, fmt.Errorf("the hash has %d bytes, want %d to %d", len(h.sum), sumBytesMin, sumBytesMax)
		}
		return h, nil
	}
	if !h.saltFirst && parameter != "suffix" {
		return nil, errUnknown
	}
	if size := h.function().Size(); len(h.sum) != size {
		return nil, fmt.Errorf("the hash has %d bytes, but %s yields %d", len(h.sum), name, size)
	}
	return h, nil
}

// Slow reports whether Matches can take more than about a millisecond.
func (h *Hash) Slow() bool { return h.bcrypt != nil || h.iterations > cheapIterationsMax }

// Matches reports whether the hash is that of the password.
func (h *Hash) Matches(password string) bool {
	if h.bcrypt != nil {
		return bcrypt.CompareHashAndPassword(h.bcrypt, []byte(password)) == nil
	}
	return subtle.ConstantTimeCompare(h.derive(password), h.sum) == 1
}

func (h *Hash) derive(password string) []byte {
	if h.iterations > 0 {
		key, _ := pbkdf2.Key(h.function, password, h.salt, h.iterations, len(h.sum)) // after an error, nil matches no sum
		return key
	}
	first, second := []byte(password), h.salt
	if h.saltFirst {
		first, second = second, first
	}
	digest := h.function()
	digest.Write(first)
	digest.Write(second)
	return digest.Sum(nil)
}
