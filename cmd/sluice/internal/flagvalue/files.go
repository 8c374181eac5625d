package flagvalue

import (
	"fmt"
	"io"
	"os"
)

// ReadText is like ReadAll but returns a string.
func ReadText(path string) (string, error) {
	if path == "-" {
		b, err := io.ReadAll(os.Stdin)
		return string(b), err
	}
	b, err := os.ReadFile(path)
	return string(b), err
}

// ReadAll reads a file, or standard input if path is "-".
func ReadAll(path string) ([]byte, error) {
	if path == "-" {
		b, err := io.ReadAll(os.Stdin)
		if err != nil {
			return nil, fmt.Errorf("read standard input: %w", err)
		}
		return b, nil
	}
	return os.ReadFile(path) // its error names the file
}
