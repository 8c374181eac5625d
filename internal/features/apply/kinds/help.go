package kinds

import (
	_ "embed"
	"sync"

	"go.yaml.in/yaml/v3"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

//go:embed help.yaml
var settingHelpText []byte

type kindHelp struct{ Description, Guide, Example string }

var settingHelp = sync.OnceValue(func() (byKind map[string]kindHelp) {
	_ = yaml.Unmarshal(settingHelpText, &byKind) // TestEveryKindOfSettingHasAValidExample reads it
	return byKind
})

func withHelp(k v1.SettingKind) v1.SettingKind {
	help := settingHelp()[k.Name]
	k.Description = help.Description
	k.Guide = help.Guide
	k.Example = help.Example
	return k
}
