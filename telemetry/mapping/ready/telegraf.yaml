# Telegraf's outputs.mqtt with its usual topic, telegraf/HOST/PLUGIN, in data_format json or influx and any
# layout that has whole metrics. The device is the tag host. Sensors have the names that the same metrics have
# over HTTP.
rules:
  - topic: telegraf/{device}/#
    payload: telegraf
