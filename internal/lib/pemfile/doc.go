// Package pemfile reads PEM files (RFC 7468) and accounts for every block.
//
// Package encoding/pem skips a block that it cannot decode, and so returns the next one in its place. In a file that decides
// about access, every block must either count or be named. The package has no state.
package pemfile
