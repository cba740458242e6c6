#!/bin/sh
# Secures a new playground. Each role has only the rights that its program uses.
set -eu
umask 077
mkdir -p tokens

echo admin-password | banyanctl user add admin --role admin
BANYAN_TOKEN=$(echo admin-password | banyanctl --login admin token create --allow admin --expires 10m)
export BANYAN_TOKEN

# %u is the name of the user, and %{home} one of its attributes.
banyanctl role set resident 'allow read homes/%u/+/+' 'allow put,delete homes/%u/+/desired' \
    'allow event homes/%u/estimate' 'allow read replies/%u/#'
banyanctl role set thermostat 'allow read homes/%{home}/%{room}/desired' 'allow put homes/%{home}/%{room}/reported'
banyanctl role set worker 'allow read homes/+/estimate' 'allow read homes/+/+/desired' 'allow event replies/#'

echo ana-password | banyanctl user add ana --role resident
echo ben-password | banyanctl user add ben --role resident

add_program() { # USER OPTION...
    banyanctl user add "$@" --no-password
    # A token never has more rights than its user.
    banyanctl token create --for "$1" --allow 'read,write #' > "tokens/$1"
}
add_program worker --role worker
add_program ana-kitchen --role thermostat --attribute home=ana --attribute room=kitchen
add_program ana-bedroom --role thermostat --attribute home=ana --attribute room=bedroom

banyanctl security enforce --yes
