// Package yamldoc parses a YAML file as editors save it into a syntax tree. Its errors name the line and never quote the
// text, which may contain passwords.
package yamldoc
