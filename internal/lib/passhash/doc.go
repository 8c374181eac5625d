// Package passhash verifies passwords against the hashes of other MQTT brokers.
//
// A hash is a text that names its algorithm. SALT and SUM are in standard base64.
//
//	$6$SALT$SUM                            Mosquitto: SHA-512 of the password and the salt
//	$7$ITERATIONS$SALT$SUM                 Mosquitto: PBKDF2 with SHA-512
//	$2a$..., $2b$..., $2y$...              bcrypt
//	$FUNCTION$prefix$SALT$SUM              md5, sha, sha256 or sha512 of the salt and the password
//	$FUNCTION$suffix$SALT$SUM              the same, of the password and the salt
//	$pbkdf2-FUNCTION$ITERATIONS$SALT$SUM   PBKDF2, also with sha224 and sha384
//
// The work that a hash can demand is bounded. Errors never quote the text, which may be a password.
package passhash
