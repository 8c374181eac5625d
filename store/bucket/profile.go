package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// profiles holds the settings of AWS's shared files by profile. minio-go reads their keys, but assumes no role.
type profiles map[string]map[string]string

// loadProfiles reads the config file, and the credentials file on top of it. A missing file is no error, nor is
// one in a home directory that this process may not read.
func loadProfiles() (profiles, error) {
	all := profiles{}
	home, _ := os.UserHomeDir() // without one, only files that are named count
	for _, file := range [][2]string{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}} {
		named := os.Getenv(file[0])
		if named == "" && home == "" {
			continue
		}
		path := cmp.Or(named, filepath.Join(home, ".aws", file[1]))
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) || err != nil && named == "" {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("shared %s file: %w", file[1], err)
		}
		parsed, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true}, text)
		if err != nil { // which quotes the line, perhaps a secret
			return nil, fmt.Errorf("shared %s file %s is not valid INI", file[1], path)
		}
		for _, section := range parsed.Sections() {
			name, prefixed := strings.CutPrefix(section.Name(), "profile ")
			if config := file[1] == "config"; prefixed != config && (!config || name != "default") {
				continue
			}
			if name = strings.TrimSpace(name); all[name] == nil {
				all[name] = map[string]string{}
			}
			maps.Copy(all[name], section.KeysHash())
		}
	}
	return all, nil
}

// assume returns credentials for the role of the last profile of a chain of source_profile.
func (f *finder) assume(cc *credentials.CredContext, all profiles, chain []string) (v credentials.Value, err error) {
	name := chain[len(chain)-1]
	p := all[name]
	place := fmt.Sprintf("profile %s: role %s", name, p["role_arn"])
	if p["mfa_serial"] != "" {
		return v, fmt.Errorf("%s: mfa_serial is not supported, because a server cannot ask for a code", place)
	}
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), all[chain[0]]["region"], f.region, "us-east-1")
	endpoint := "https://sts." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		endpoint += ".cn"
	}
	endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), endpoint)
	seconds, err := strconv.Atoi(cmp.Or(p["duration_seconds"], "0"))
	if err != nil {
		return v, fmt.Errorf("%s: invalid duration_seconds: %w", place, err)
	}
	if file := p["web_identity_token_file"]; file != "" {
		return from(place, &credentials.STSWebIdentity{STSEndpoint: endpoint, RoleARN: p["role_arn"], GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
			token, err := os.ReadFile(file)
			return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token)), Expiry: seconds}, err
		}}, cc)
	}
	source, err := f.source(cc, all, chain)
	if err == nil && source.AccessKeyID == "" {
		err = errors.New("its source has no keys")
	}
	if err != nil {
		return v, fmt.Errorf("%s: %w", place, err)
	}
	return from(place, &credentials.STSAssumeRole{STSEndpoint: endpoint, Options: credentials.STSAssumeRoleOptions{
		AccessKey: source.AccessKeyID, SecretKey: source.SecretAccessKey, SessionToken: source.SessionToken, Location: region,
		RoleARN: p["role_arn"], RoleSessionName: cmp.Or(p["role_session_name"], "sluice"), ExternalID: p["external_id"], DurationSeconds: seconds,
	}}, cc)
}

// source returns the credentials with which the last profile of a chain assumes its role.
func (f *finder) source(cc *credentials.CredContext, all profiles, chain []string) (v credentials.Value, err error) {
	p := all[chain[len(chain)-1]]
	switch next, kind := p["source_profile"], p["credential_source"]; {
	case (next == "") == (kind == ""):
		return v, errors.New("set exactly one of source_profile and credential_source")
	case kind == "Environment":
		return fromEnvironment(cc)
	case kind == "EcsContainer":
		return f.fromContainer(cc)
	case kind == "Ec2InstanceMetadata":
		return f.fromMachine(cc, "instance role")
	case kind != "":
		return v, fmt.Errorf("invalid credential_source %q: use Environment, EcsContainer or Ec2InstanceMetadata", kind)
	case all[next]["role_arn"] == "" || all[next]["aws_access_key_id"] != "": // keys end a chain, also those of the profile itself
		return from("source_profile "+next, &credentials.FileAWSCredentials{Profile: next}, cc)
	case slices.Contains(chain, next):
		return v, fmt.Errorf("source_profile %s forms a loop", next)
	default:
		return f.assume(cc, all, append(chain, next))
	}
}
