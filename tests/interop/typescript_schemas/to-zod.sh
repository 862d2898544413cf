#!/bin/sh
# Rewrites a program's `t` schemas to zod, in place. A map of fields that has a line to itself becomes a z.object.
set -e
sed -i -E '
  s/\bt\.int\b/z.int()/g
  s/\bt\.(string|boolean)\b/z.\1()/g
  s/\bt\.enum\(([^)]*)\)/z.enum([\1])/g
  s/\bt\.object\b/z.object/g
  s/^( +\w+: )(\{ \w+: z\.[^{}]*\}),$/\1z.object(\2),/
  s/\b(Paid: |\.next\()paidFields\b/\1z.object(paidFields)/
  1i import { z } from "zod";' "$1"
! grep -nE '\bt\.\w' "$1"
