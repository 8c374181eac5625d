# Takes the API tokens from .env. deploy/compose/close.sh generates them and selects this file.
services:
  passwords:
    environment:
      ADMIN_TOKEN: ${ADMIN_TOKEN:?run deploy/compose/close.sh}
      VIEWER_TOKEN: ${VIEWER_TOKEN:?run deploy/compose/close.sh}
